"""Kubernetes audit logging. `policy` selects the requests to record, `event` builds events, and `log` writes them."""
