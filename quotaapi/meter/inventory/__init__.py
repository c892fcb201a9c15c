"""The objects and claims of one Meter.

what exists                cache
what a claim should hold   evaluator, node_prices, pod_owners, desired_claims
what needs attention       changed_keys, backlog, comparison, endings
"""
