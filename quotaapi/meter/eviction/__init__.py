"""Implements `whenSpent: Evict`, which evicts pods once a budget is spent.

Start with `notices`, which explains the design.

    notices     decides which pods get a notice, and when they are due for eviction
    budgets     asks the server which budgets are spent
    spenders    finds the pods that spend a metric, in the caches or in the cluster
    pod_api     checks permissions, creates Events and evicts pods
    evictor     runs the loop that connects the other modules
"""
