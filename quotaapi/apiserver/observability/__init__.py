"""Metrics of the event loop, logs, the audit log and traces."""
