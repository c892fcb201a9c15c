"""The few built-in Kubernetes APIs that a stand-alone server implements itself, because it has no kube-apiserver."""
