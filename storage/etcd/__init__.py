"""The etcd backend.

Start with `store` for reads, and with `group_commit` for writes.

    reads and watches   store, watch, records, base_reader
    writes              group_commit, txn_merging, attempt, guard_state, leases
    the connection      client, gateway, wire, errors, request_durations
    space               compaction, alarms, space_recovery
    whole stores        store_id, snapshot, bulk_load
    the embedded etcd   embedded, releases
"""
