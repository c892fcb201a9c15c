"""Computes what a metered object costs. The server uses this code to validate a Meter, and the meter to price objects.

program          compiles a Meter's references, variables and charges
charges          evaluates one charge, and checks its names and amounts
expression       one compiled expression, and the error of an object without a price
keys             the identities of referenced objects
references       finds the other objects that expressions read
functions        the functions that Meters have in addition to those of policies
pod_resources    the requests and limits of a pod, as core ResourceQuota counts them
volume_claims    the same for a PersistentVolumeClaim
resource_claims  the same for a ResourceClaim
gpu_slices       the share of a GPU that a MIG instance or a time slice counts as
price_list       the cost of those amounts, by a Meter's prices
charged_metrics  which metrics a Meter can charge
quote            tells the plugin what a dry run is charged
"""
