"""Runs a real etcd, and reads and writes its records directly."""
