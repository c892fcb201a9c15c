"""The QuotaClaims that stand for a cluster's objects.

`rule` decides how much a claim holds, and `claim_format` defines how that is stored. `client` reads and writes
claims in `batches`, and `cache` watches them.
"""
