"""The watch cache on a real etcd."""
