"""Computes the usage of a Service, in the same way as core ResourceQuota in Kubernetes 1.34."""

from admission.quota.model.usage import Usage
from apis.meta.types.quantity import NANOS
from apis.meta.values import Object


def service_counts(service: Object) -> Usage:
    """Counts a Service, its load balancer and its node ports."""
    spec = service.get("spec") or {}
    usage = {"services": NANOS}
    ports = spec.get("ports") or ()
    if spec.get("type") == "LoadBalancer":
        if spec.get("allocateLoadBalancerNodePorts") is False:
            ports = [port for port in ports if port.get("nodePort")]
        usage["services.loadbalancers"] = NANOS
    if spec.get("type") in ("LoadBalancer", "NodePort"):
        usage["services.nodeports"] = len(ports) * NANOS
    return usage
