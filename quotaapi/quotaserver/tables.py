"""Fills in the columns of `kubectl get` that depend on more than the object in their row."""

from dataclasses import replace

from admission.enforcement.heartbeats import Heartbeat, Sender
from apis.garden.v1beta1.metering.meteredcluster import HEARTBEAT_COLUMN, entries_of
from apis.garden.v1beta1.metering.quotaclaim import QUOTA_CLAIM, STATE_COLUMN
from apis.garden.v1beta1.quotas.enforcement import enforcement_columns
from apis.garden.v1beta1.register import METERED_CLUSTER, QUOTA
from apis.meta.api_group import ApiGroup
from apis.meta.clock import Clock
from apis.meta.resource import Column, Resource
from apis.meta.storage.transactor import Transactor
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.quotaserver.claim_states import shown_state
from quotaapi.quotaserver.lookups import CacheReferenceIndex
from storage.interface import Reader


def tables(group: ApiGroup, reader: Reader, transactor: Transactor, clock: Clock) -> dict[str, Resource]:
    """Returns the declarations from which the Tables with such columns are rendered, by plural name."""
    references = CacheReferenceIndex(reader)

    def last_heartbeat(cluster: Object, _header: object) -> str | None:
        snapshots = (transactor.known(Sender.of_entry(cluster, entry).key) for entry in entries_of(cluster))
        times = [Heartbeat.of_record(snapshot.record).time for snapshot in snapshots if snapshot and snapshot.record]
        return format_rfc3339(max(times)) if times else None

    def is_bound(quota: Object) -> bool:
        return bool(references.bindings_of(own_namespace(quota), quota["metadata"]["name"], limit=1))

    def state(claim: Object, _header: object) -> str:
        return shown_state(transactor, claim, clock())

    return {
        QUOTA_CLAIM.plural: _with_columns(group.for_tables(QUOTA_CLAIM), replace(STATE_COLUMN, cell=state)),
        METERED_CLUSTER.plural: _with_columns(METERED_CLUSTER, replace(HEARTBEAT_COLUMN, cell=last_heartbeat)),
        QUOTA.plural: _with_columns(group.for_tables(QUOTA), *enforcement_columns(is_bound)),
    }


def _with_columns(resource: Resource, *replacements: Column) -> Resource:
    by_name = {column.name: column for column in replacements}
    return replace(resource, columns=tuple(by_name.get(column.name, column) for column in resource.columns))
