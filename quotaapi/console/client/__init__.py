"""Sends requests to the quota API.

`calls` and `reads` describe requests, and `corrections` creates Corrections. `error_messages` explains failures,
`team_roles` names the roles that a user lacks, and `hub` finds out where a member's quotas are.
"""
