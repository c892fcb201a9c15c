"""Bugs that were reported in other systems with quotas."""
