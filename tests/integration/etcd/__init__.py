"""The storage layer on a real etcd. Outages and lost responses are in `tests/faults`."""
