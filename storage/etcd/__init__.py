"""The etcd backend: reads, watches, group commit, compaction, leases and the embedded etcd."""
