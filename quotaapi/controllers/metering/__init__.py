"""The controllers for Meters and MeteredClusters.

`meter_liveness` notices silent meters, `meter_summary` derives each Meter's status, and `claim_release` releases
the claims of whatever was deleted. `silent_clusters` stops the spending of a cluster that may be switched off, and
`backdating` does so if the hub was off too.
"""
