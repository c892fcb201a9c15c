"""Tells the hub whether the meter works.

one Meter's entry    reporter, object_counts, entry_size
the MeteredCluster   cluster_status, namespace_check
gaps on the bill     heartbeats, delays
"""
