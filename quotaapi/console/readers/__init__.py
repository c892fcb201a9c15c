"""Fetches the model from the API.

quotas     quota_reader, division
objects    object_reader, evictions
reports    usage_reports, bills, refusals, report_scopes
planning   capacity, unused_quota, spent_budgets
"""
