"""The plugins that limit the number and size of objects.

`storage_limits` and `child_quotas` protect the store. `resource_quota` applies the cluster's ResourceQuotas.
"""
