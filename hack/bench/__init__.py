"""Benchmarks that send HTTP requests to real server processes.

The comparisons only use quotaapi's API and commands, so they can measure any commit. `--events` and `--fleet` also
import its code, so they only measure this checkout. `--history` uses that code to store the past days.
`--costly` ignores `--against` too.
"""
