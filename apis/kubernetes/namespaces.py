"""The names that are the same for the namespaces of every cluster."""

from typing import Final

NAME_LABEL: Final = "kubernetes.io/metadata.name"
"""The label that kube-apiserver sets to a namespace's name. Nobody can change or remove it."""

SYSTEM_NAMESPACE: Final = "kube-system"
"""The namespace of Kubernetes' own components. It can't be deleted, so its uid identifies the cluster."""
