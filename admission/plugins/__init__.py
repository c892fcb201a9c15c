"""The admission plugins. Each implements one rule, and reads stored objects through the
interfaces in `lookups.py`.

Several plugins use these terms:

* A *shoot* is a Gardener cluster. Its *CloudProfile* lists the available machine types and their prices.
* A *binding*, such as a SecretBinding, attaches quotas to the secret of a cloud account.
* A *grant* is the increase of a quota that an approved QuotaRequest provides.
* *Quota admission* (`admission.quota`) runs after the plugins. It checks the limits and stores the object.
"""
