"""The meter, which keeps one QuotaClaim for each metered object in a cluster.

Start with `claims/rule.py`, which explains the design.

Each part only imports the parts below it:

    kueue           makes Kueue's Workloads wait while their budget is spent
    installation    manages the HTTPS port, its credentials and the webhook configuration
    service         starts and stops the Meters, and passes requests to their webhook
    runner          runs the tasks of one Meter
    webhook         reserves quota before an object is stored
    controller      charges existing objects and ends reservations; nothing else lowers a claim
    status          sends heartbeats, and writes the status of the cluster's MeteredCluster
    eviction        evicts the pods that keep using a spent budget
    inventory       caches the objects and claims of one Meter, and finds those that differ
    cluster         the clients, namespaces and nodes of the cluster, and its link to the hub
    pricing         calculates what an object costs
    claims          defines what a claim holds, and reads and writes claims
    workloads       names workloads, and remembers what each has been doing
    api_resources   identifies API resources, and builds their paths
    settings        the meter's settings
"""
