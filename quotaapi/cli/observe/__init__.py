"""The `quotaapi observe` command, which measures a cluster's usage and shows it in the web UI.

It runs its own temporary server.
"""
