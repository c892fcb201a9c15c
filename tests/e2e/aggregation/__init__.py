"""The API group behind kube-apiserver: discovery, admission, and the controllers of Kubernetes."""
