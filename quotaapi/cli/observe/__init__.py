"""The `quotaapi observe` command, which measures a cluster's usage with a temporary server and shows it in
the web UI.
"""
