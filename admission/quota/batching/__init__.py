"""Gathers the changes that write the same ledgers, and commits them in one transaction.

Changes wait in `queues` until `scheduler` starts their `batch`. `write_rate` and `replica_turns` pace the batches.
"""
