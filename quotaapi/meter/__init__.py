"""The meter, which keeps one QuotaClaim for each metered object in a cluster.

Start with `rule`, which explains the design. The other modules are:

    service, runner    start and stop the tasks for each Meter
    webhook            reserves quota before an object is stored, with help from `scale` and `refusals`
    failure_policy     decides which requests are admitted during an outage, and detects outages
    slow_start         limits the number of pending creates per workload
    running_services   remembers the services whose pods a spent budget still admits
    backlog            tracks existing objects that don't have a claim yet
    controller         charges existing objects and ends reservations; nothing else lowers a claim
    reporter           reports a Meter's state, for the status of the MeteredCluster
    inventory          caches the objects and claims of one Meter
    context            provides the clients and informers that all Meters share
    evaluator          prices an object with `pricing`, and fetches the objects that it refers to
    node_prices        prices a running pod according to the labels of its node
    attribution        determines an object's workload and labels, for reports
    owners             gives an object the workload and labels of the pod that owns it
    claim_format       defines the name and the fields of a claim
    claims             reads and writes claims
    claim_informer     watches claims
    namespaces         finds the hub's namespace that a namespace is charged to
    namespace_check    reports the namespaces of a member that differ from those on the hub
    moves              moves claims when a namespace is charged to another one
    batches            sends the API requests for claims in batches
    live_reads         reads objects consistently, bypassing all caches
    eviction           evicts pods that keep spending an exhausted budget
    kueue              makes Kueue's Workloads wait while their budget is spent
    installation       manages the HTTPS port, its credentials and the webhook configuration
"""
