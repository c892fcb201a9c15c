"""Reads the cluster's ResourceQuotas, which can limit the number of objects in this API group."""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Final

from admission.quota.write_rules.object_counts import hard_counts
from apis.meta import errors
from apis.meta.resource import Resource

if TYPE_CHECKING:  # A stand-alone server does not load the kubernetes client.
    from quotaapi.apiserver.admission_sources.cluster_collection import ClusterCollection

RESOURCE_QUOTAS: Final = "/api/v1/resourcequotas"


class ClusterResourceQuotas:
    """Tells the ResourceQuota plugin how many objects the cluster's ResourceQuotas allow.

    A watch is slow to notice that kube-apiserver is down. So this class also calls `cluster_fault`. That
    function returns an error message if other requests to kube-apiserver are failing.
    """

    def __init__(self, quotas: ClusterCollection, cluster_fault: Callable[[], str]) -> None:
        self.informer = quotas
        self._cluster_fault = cluster_fault

    def limits(self, namespace: str, resource: Resource) -> Sequence[tuple[str, str]]:
        quotas = self.informer
        hard = hard_counts(quotas.in_namespace(namespace), resource)
        if not quotas.synced.is_set() or (hard and (quotas.fault or self._cluster_fault())):
            raise errors.service_unavailable(
                f"the ResourceQuotas of namespace {namespace} cannot be read from kube-apiserver"
            )
        return hard
