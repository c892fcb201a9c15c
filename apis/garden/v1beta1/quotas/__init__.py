"""Quota, and the kinds that show, check and raise quotas.

setting    quota, quota_fields, quota_warnings, budget, period
showing    appliedquota, quotausage, divisiblequota, budget_use, enforcement, summary_cells
checking   quotareview, refusal_causes
raising    quotarequest, quotarequest_conditions, quotadecision
"""
