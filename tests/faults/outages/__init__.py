"""A server or etcd is killed, unreachable or full."""
