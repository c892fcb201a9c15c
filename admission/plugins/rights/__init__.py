"""The plugins that check who may make a change, where the RBAC verb of the request isn't enough.

quotas                namespace_selectors, eviction_rights
requests              quota_requests, shared_grants
bindings and claims   binding_rights, claim_rights
"""
