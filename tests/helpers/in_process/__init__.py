"""Runs parts of the real server inside the test process, without etcd."""
