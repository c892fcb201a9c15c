"""The meter's view of its cluster and of the hub.

clients and caches   context, live_reads
the cluster          namespaces, namespace_scope, nodes
the hub              membership, hub
"""
