"""Sends requests to the quota API.

`calls` and `reads` describe requests, `corrections` creates Corrections, and `extensions` postpones expirations.
`error_messages` explains failures, `team_roles` names the roles that a user lacks, and `hub` finds out where a
member's quotas are.
"""
