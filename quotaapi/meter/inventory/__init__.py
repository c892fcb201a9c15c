"""The objects and claims of one Meter.

what exists                cache, index, dra
what a claim should hold   config, repricing, evaluator, node_prices, pod_owners, desired_claims
what needs attention       dispatcher, changed_keys, backlog, comparison, endings
"""
