"""Carries out `whenSpent: Evict`. Begin with `notices`, which explains the design.

notices     decides which pods get a notice, and when they are due
budgets     reads from the server which budgets are spent
spenders    finds the pods that spend a metric, in the caches or in the cluster
pod_api     the requests to the cluster: rights, Events and the eviction itself
evictor     the loop that connects them
"""
