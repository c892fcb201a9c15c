"""Tests with a real kube-apiserver, but without a kubelet. README.md explains how to run them."""
