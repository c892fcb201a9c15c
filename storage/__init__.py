"""Stores objects in etcd, by key and revision. This package knows nothing about HTTP, users or API kinds."""
