"""The meter: keeps one QuotaClaim for each metered object of a cluster. Begin with `rule`, which explains how.

service, runner    start and stop the work for each Meter
webhook            raises a claim before a write; `scale` and `refusals` help it
slow_start         bounds the pending creates of one workload
backlog            the objects that exist without a claim
controller         charges what exists, ends holds, and alone lowers claims
reporter           writes the cluster's entry in a Meter's status
inventory          the cached objects and claims of one Meter
context            the clients and informers that all Meters share
evaluator          prices an object with `pricing`, and fetches its references
node_prices        prices a running pod by the labels of its node
attribution        the workload and the labels of an object, for reports
claim_format       the name and the fields of a claim
claims             reads and writes claims
batches            sends the requests for claims in batches
live_reads         consistent reads
eviction           evicts the pods that go on spending an exhausted budget
installation       the HTTPS port, its credentials, and the webhook configuration
"""
