"""The `quotaapi demo` command, which runs a temporary server with made-up data, and the web UI."""
