"""What every controller is built from.

`controller` connects it to the watch cache, `context` performs its reads and writes, and `leader_election` decides
which replica runs it.
"""
