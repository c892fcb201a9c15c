"""The watch cache. It stores the value of every key and the recent events, and is updated by a single etcd watch."""
