"""Compares audit events with those that were recorded from kube-apiserver."""
