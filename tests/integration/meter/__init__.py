"""The meter between a fake kube-apiserver and a real server."""
