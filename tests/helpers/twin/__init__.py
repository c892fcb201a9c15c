"""Runs the same random life under a Quota and under a ResourceQuota. See `tests/e2e/meter/test_twin.py`."""
