"""Computes the cost of a metered object.

The server uses this code to validate Meters, and the meter uses it to price objects.

    program          compiles a Meter's references, variables and charges
    charges          evaluates one charge, and checks its names and amounts
    expression       one compiled expression, and the error for an object that cannot be priced
    keys             the identifiers of referenced objects
    references       finds the other objects that expressions read
    functions        the CEL functions that Meters can use in addition to the ones in admission policies
    pod_resources    the requests and limits of a pod, as core ResourceQuota counts them
    volume_claims    the same for a PersistentVolumeClaim
    services         the same for a Service
    resource_claims  the same for a ResourceClaim
    gpu_slices       the fraction of a GPU that a MIG instance or a time slice counts as
    price_list       the cost of those amounts at a Meter's prices
    price_change     estimates what the running objects would cost at other prices
    idle_prices      finds the new prices that no running object would pay
    claim_items      converts the parts of a cost to and from a claim's line items
    charged_metrics  the metrics that a Meter can charge
    limited_metrics  the metrics that have a limit or a budget in some quota
    quote            tells the kubectl plugin how much a dry run would be charged
"""
