"""Makes Kueue's Workloads wait while their budget is spent.

Start with `workloads`, which explains the design.

    workloads    decides which Workloads to deactivate and reactivate
    budgets      asks the server which budgets refuse a namespace's pods
    demand       predicts the metrics that a Workload would spend
    occupancy    finds out whether an admitted Workload has pods
    activation   changes Workloads, and builds the Events for their owners
    controller   runs the loop for existing Workloads
    webhook      deactivates new Workloads
"""
