"""Benchmarks that send HTTP requests to real server processes.

Apart from `past_days`, they import nothing from quotaapi, so they can measure any commit.
"""
