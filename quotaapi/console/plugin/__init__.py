"""The kubectl plugin `kubectl quota`, for team members and administrators.

Its flags are in `quotaapi.cli`. These modules implement the commands:

    quotas         overview, remaining, quota_summary, quota_details, tree, eviction_table, suggest
    usage          top, top_objects, ranking
    refusals       why, refusals
    the bill       report, unused, correction
    requests       requests, request_view, confirmation
    Shoots         expiry
    all commands   session, scope, view, gauges, words, completion
"""
