"""Reads the MeteredClusters and their claims from the watch cache.

A fleet can have hundreds of clusters, and every read of an AppliedQuota needs their state. So each result is kept
until the records that it was computed from change. Some cluster reports new counts several times a second, so the
states of the Meters are computed without the counts.
"""

from collections.abc import Iterable, Mapping, Sequence, Set
from functools import cache

from admission.enforcement.metering import MeterState
from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.metering.claim_owners import CLUSTER_INDEX, namespaces_by_cluster
from apis.garden.v1beta1.metering.cluster_reports import ClusterReport, reports_for
from apis.garden.v1beta1.metering.meter_status import without_counts
from apis.garden.v1beta1.metering.meteredcluster import restriction_of
from apis.garden.v1beta1.register import METERED_CLUSTER, QUOTA_CLAIM
from apis.kubernetes.namespaces import SYSTEM_NAMESPACE
from apis.meta.storage.record import Record
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object
from quotaapi.apiserver.admission_sources.namespaces import NamespaceSource
from quotaapi.kube.informer import without_managed_fields
from storage.interface import ListOptions, Reader


class Fleet:
    """The state of the Meters in all clusters. Its coroutines leave storage errors to the caller."""

    def __init__(self, reader: Reader, namespaces: NamespaceSource) -> None:
        self._reader = reader
        self._namespaces = namespaces
        self._records: Sequence[Record] = ()
        self._clusters: dict[bytes, Object] = {}
        self._stable_clusters: dict[bytes, Object] = {}
        self._states: Mapping[str, MeterState] = {}
        self._system_uid = ""
        self._inputs: object = None
        self._stable_inputs: object = None
        self._index_values: Sequence[str] = ()
        self._charged: Mapping[str, Set[str]] = {}
        self.names: Set[str] = frozenset()
        """The names of the MeteredClusters, as of the latest call to a coroutine."""

    async def reports(self, meter: Object) -> list[ClusterReport]:
        """Returns what each cluster reports about a Meter."""
        await self._refresh()
        return reports_for(meter, self._clusters.values(), self._hub_uid())

    async def meter_states(self, meters: Sequence[Record]) -> Mapping[str, MeterState]:
        """Returns the states of the given Meters, by name."""
        await self._refresh()
        hub_uid = self._hub_uid()
        inputs = [record.body for record in meters], self._records, hub_uid
        if inputs != self._inputs:
            self._update_states([_stable_part(record.object()) for record in meters], hub_uid)
            self._inputs = inputs
        return self._states

    def _update_states(self, meters: Sequence[Object], hub_uid: str) -> None:
        known = self._stable_clusters
        self._stable_clusters = {body: known.get(body) or _stable_part(obj) for body, obj in self._clusters.items()}
        clusters = list(self._stable_clusters.values())
        by_cluster = cache(self.charged_namespaces)

        def charged(cluster: str) -> Iterable[str]:
            return by_cluster().get(cluster, ())

        inputs = meters, clusters, hub_uid, [restriction_of(cluster, charged) for cluster in clusters]
        if inputs != self._stable_inputs:
            self._states = {
                meter["metadata"]["name"]: MeterState(meter, reports_for(meter, clusters, hub_uid, charged))
                for meter in meters
            }
            self._stable_inputs = inputs

    def charged_namespaces(self) -> Mapping[str, Set[str]]:
        """Returns the namespaces in which each cluster has claims, including clusters without a MeteredCluster."""
        values = self._reader.index_values(QUOTA_CLAIM.plural, CLUSTER_INDEX)
        if values != self._index_values:
            self._index_values = values
            self._charged = namespaces_by_cluster(values)
        return self._charged

    async def _refresh(self) -> None:
        prefix = resource_prefix(METERED_CLUSTER.plural)
        records = self._reader.cached(prefix)
        if records is None:
            records = (await self._reader.list(prefix, ListOptions(0))).records
        if records == self._records:
            return
        self._records = records
        known = self._clusters
        self._clusters = {
            record.body: known.get(record.body) or without_managed_fields(record.object()) for record in records
        }
        self.names = {cluster["metadata"]["name"] for cluster in self._clusters.values()}

    def _hub_uid(self) -> str:
        """Returns the uid of kube-system. It never changes, so it is only looked up until it is found."""
        if not self._system_uid:
            known = self._namespaces.known_namespaces() or {}
            self._system_uid = text_at(known.get(SYSTEM_NAMESPACE), "metadata", "uid")
        return self._system_uid


def _stable_part(obj: Object) -> Object:
    """Returns a Meter or a MeteredCluster without its counts, and without the metadata that changes with them."""
    status = without_counts(dict_at(obj, "status"))
    status.pop("allocatable", None)
    if "meters" in status:
        status["meters"] = [without_counts(entry) for entry in status["meters"]]
    return obj | {"metadata": obj["metadata"] | {"resourceVersion": "", "managedFields": []}, "status": status}


def namespaces_of_cluster(reader: Reader, cluster: str) -> list[str]:
    """Returns the namespaces in which a cluster has cached claims."""
    suffix = f"/{cluster}"
    values = reader.index_values(QUOTA_CLAIM.plural, CLUSTER_INDEX)
    return [value.partition("/")[0] for value in values if value.endswith(suffix)]


def claims_of_cluster(reader: Reader, cluster: str) -> list[Record]:
    """Returns the cached claims of a cluster."""
    plural = QUOTA_CLAIM.plural
    values = (value for value in reader.index_values(plural, CLUSTER_INDEX) if value.partition("/")[2] == cluster)
    return [claim for value in values for claim in reader.by_index(plural, CLUSTER_INDEX, value)]
