"""The audit log, metrics and traces of a server."""
