"""The values that quota admission works with, and their arithmetic.

amounts                usage, spending, books, line_items, partners
quotas and bindings    views, view_cache, grants, division, division_sums
which quotas apply     charge_targets, selection
what clients are told  refusal, near_limit, budget_status
"""
