"""Tests of features with a real etcd, server or client program, but without a real kube-apiserver."""
