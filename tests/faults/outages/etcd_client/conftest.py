"""Fixtures with a real etcd."""

from tests.helpers.etcd.fixtures import etcd_process, own_etcd, prefix, shared_etcds  # noqa: F401
