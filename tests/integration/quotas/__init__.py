"""Limits, child quotas, quota requests and reports."""
