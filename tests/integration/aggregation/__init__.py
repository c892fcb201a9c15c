"""A server behind a fake kube-apiserver, which provides its users, permissions and namespaces."""
