"""The controllers that keep quotas up to date.

usage      namespace_selection, resync, claim_expiration
status     usage_refresh, volume_limits, budget_refresh, resource_quota_status
requests   grant_expiration, request_cleanup
deletion   protection
"""
