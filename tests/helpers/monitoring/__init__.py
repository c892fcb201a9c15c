"""Reads metrics, and runs Prometheus."""
