"""Builders for the objects of dynamic resource allocation (DRA)."""

from tests.helpers.kubernetes.cluster import Object
from tests.helpers.objects.builders import a_core, a_pod


def a_dra(kind: str, name: str, namespace: str = "", **spec: object) -> Object:
    return a_core(kind, name, namespace, spec=spec) | {"apiVersion": "resource.k8s.io/v1"}


def a_consumer(name: str, namespace: str, claim: str) -> Object:
    pod = a_pod(name, namespace)
    pod["spec"]["resourceClaims"] = [{"name": "devices", "resourceClaimName": claim}]
    pod["spec"]["tolerations"] = [{"operator": "Exists"}]  # No kubelet makes the nodes ready.
    pod["spec"]["terminationGracePeriodSeconds"] = 0
    return pod
