"""Comparisons with what we must stay compatible with: kube-apiserver, etcd, Gardener, Kueue and stored formats."""
