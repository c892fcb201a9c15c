"""The kinds that charge for objects that are stored elsewhere.

Meter            meter, meter_charges, meter_prices, meter_status, metered_resources, cluster_reports
MeteredCluster   meteredcluster, member_namespaces, heartbeat
QuotaClaim       quotaclaim, quotaclaim_fields, claim_owners, claim_increase, claim_emptying
"""
