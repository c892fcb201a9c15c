"""Kubernetes Events: `due_events` decides which are due, and `condition_events` creates those about conditions."""
