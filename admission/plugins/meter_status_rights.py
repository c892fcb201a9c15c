"""Checks who may write each cluster's entry in the status of a Meter.

All clusters share one status, and RBAC can only allow or deny writing all of it. But the entries of ordinary clusters
decide every quota's `Enforced` condition, whereas a Shoot's meter is only trusted within its project.

Keeping a tenant from changing other entries isn't enough. By applying an exact copy of one, it would become a
co-owner, and the real meter could no longer remove any of its fields. It could also fill the Meter with entries or
field managers, until nobody else's status fits.

The server enlarges an entry too, when it replaces the condition of a silent meter. That write is never refused, and a
tenant can cause it again and again. So the limits reserve space for it, which the tenant can't use for anything else.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from admission.attributes import Attributes, UpdateAttributes
from admission.cluster_lookups import Rights
from admission.enforcement.heartbeats import Sender
from apis.garden.v1beta1.meter import METER
from apis.garden.v1beta1.meter_status import MAX_SHOOT_ENTRY_BYTES, clusters_of, field_manager
from apis.garden.v1beta1.quotaclaim import QUOTA_CLAIM
from apis.meta import errors
from apis.meta.encoding import codec
from apis.meta.field_errors import go_quote
from apis.meta.resource import Resource
from apis.meta.unstructured import dict_at, list_at, text_at
from apis.meta.user import UserInfo
from apis.meta.values import Object

_CLAIM_STATUS: Final = f"{QUOTA_CLAIM.plural}/status"

MAX_PROJECT_BYTES: Final = 48 * 1024
"""The maximum size of one project's entries in a Meter, which is enough for about 100 Shoots."""

MAX_PROJECT_ENTRIES: Final = 128
"""However small an entry is, it adds a field manager, a heartbeat, and possibly a gap and the server's condition."""

MAX_METER_BYTES: Final = 768 * 1024
"""The size beyond which tenants cannot grow a Meter. It leaves half of etcd's default limit to the other clusters."""

_SILENCE_BYTES: Final = 512
"""The maximum size of the server's condition in a Shoot's entry, with its managedFields but not the entry's name."""


class _Ownership(NamedTuple):
    """Says that a field manager owns fields of a cluster's entry. `cluster` is empty if it owns no entry at all."""

    manager: str
    operation: str
    cluster: str


class MeterStatusRights:
    """Restricts users who may only record the usage of some namespaces to small entries for the Shoots there."""

    def __init__(self, rights: Rights) -> None:
        self._rights = rights

    def handles(self, resource: Resource, operation: str) -> bool:
        return resource is METER and operation == UpdateAttributes.operation

    async def validate(self, attributes: Attributes) -> None:
        if not attributes.subresource or await _may_record_usage(self._rights, attributes.user, ""):
            return
        new = attributes.obj or {}
        old = attributes.old or {}
        owned_before = _owned_fields(old)
        owned = _owned_fields(new)
        owners = {owner for owner in (*owned, *owned_before) if owned.get(owner) != owned_before.get(owner)}
        changed = _changed_clusters(old, new)
        touched = changed | {owner.cluster for owner in owners}
        for entry in (*clusters_of(old), *clusters_of(new)):
            if entry["name"] in touched:
                await check_may_report(self._rights, attributes.user, Sender.of_entry(new, entry))
        for owner in owned.keys() - owned_before.keys():
            _check_manager(attributes, owner)
        before = _entries_by_name(old)
        for name, entry in _entries_by_name(new).items():
            if name in changed:
                _check_entry(attributes, entry, before.get(name, {}))
        if _size(new) > _size(old) or _size_without_conditions(new) > _size_without_conditions(old):
            _check_sizes(attributes, new, touched)


async def check_may_report(rights: Rights, user: UserInfo, sender: Sender) -> None:
    """Raises a 403 error unless the user may write a cluster's entry and send its heartbeats.

    That takes the permission to update the status of claims: in the Shoot's namespace if the entry names a Shoot, and
    otherwise in all namespaces.
    """
    if not await _may_record_usage(rights, user, sender.namespace):
        where = f"the namespace {sender.namespace}" if sender.namespace else "all namespaces"
        why = (
            f"User {go_quote(user.name)} cannot report for the entry {go_quote(sender.cluster)} in status.clusters: "
            f"this requires the update verb on {_CLAIM_STATUS} in {where}. Check the meter's --cluster and --shoot"
        )
        raise errors.forbidden(METER, sender.meter, why)


async def _may_record_usage(rights: Rights, user: UserInfo, namespace: str) -> bool:
    return await rights.may(user, "update", QUOTA_CLAIM.group, _CLAIM_STATUS, namespace, "")


def _entries_by_name(meter: Object) -> dict[str, Object]:
    return {entry["name"]: entry for entry in clusters_of(meter)}


def _changed_clusters(old: Object, new: Object) -> set[str]:
    before = _entries_by_name(old)
    after = _entries_by_name(new)
    return {name for name in (*before, *after) if before.get(name) != after.get(name)}


def _owned_fields(meter: Object) -> Mapping[_Ownership, object]:
    """Splits a Meter's managedFields by cluster."""
    owned = {}
    for managed in list_at(meter, "metadata", "managedFields"):
        clusters = {
            codec.decode_leniently(key.removeprefix("k:").encode())["name"]: fields
            for key, fields in dict_at(managed, "fieldsV1", "f:status", "f:clusters").items()
            if key.startswith("k:")
        }
        for cluster, fields in (clusters or {"": {}}).items():
            owned[_Ownership(text_at(managed, "manager"), text_at(managed, "operation"), cluster)] = fields
    return owned


def _check_manager(attributes: Attributes, owner: _Ownership) -> None:
    """Allows only one field manager for each entry, which disappears together with that entry."""
    if not owner.cluster:
        raise attributes.forbidden(
            f"the field manager {go_quote(owner.manager)} would own no entry in status.clusters: to remove an entry, "
            "use a JSON patch"
        )
    if (owner.manager, owner.operation) != (field_manager(owner.cluster), "Apply"):
        raise _wrong_manager(attributes, owner.cluster)


def _wrong_manager(attributes: Attributes, cluster: str) -> errors.StatusError:
    return attributes.forbidden(
        f"the entry {go_quote(cluster)} in status.clusters must be written with server-side apply and the "
        f"field manager {field_manager(cluster)}"
    )


def _check_entry(attributes: Attributes, entry: Object, before: Object) -> None:
    """Checks that a new or changed entry is written by its own field manager, and is the only one of its Shoot."""
    # A tenant that uses the name of the server's field manager doesn't show up as a new owner.
    options = attributes.options and attributes.options.to_object(attributes.operation)
    if text_at(options, "fieldManager") != field_manager(entry["name"]):
        raise _wrong_manager(attributes, entry["name"])
    if entry["shoot"] == before.get("shoot"):
        return
    for other in clusters_of(attributes.old or {}):
        if other.get("shoot") == entry["shoot"]:
            raise attributes.forbidden(
                f"status.clusters: the Shoot {entry['shoot']['name']} already has the entry {go_quote(other['name'])}. "
                "Pass that name as the meter's --cluster, and add --uninstall if you want to remove the entry"
            )


def _check_sizes(attributes: Attributes, meter: Object, touched: set[str]) -> None:
    entries = clusters_of(meter)
    for entry in (entry for entry in entries if entry["name"] in touched):
        namespace = text_at(entry, "shoot", "namespace")
        of_project = [other for other in entries if text_at(other, "shoot", "namespace") == namespace]
        if len(of_project) > MAX_PROJECT_ENTRIES:
            raise attributes.forbidden(
                f"status.clusters: the namespace {namespace} would have {len(of_project)} entries, but the limit is "
                f"{MAX_PROJECT_ENTRIES}. Remove entries that are no longer needed"
            )
        for subject, size, limit in (
            (f"the entry {go_quote(entry['name'])}", _size(entry), MAX_SHOOT_ENTRY_BYTES),
            (f"the entries of the namespace {namespace}", _size(of_project), MAX_PROJECT_BYTES),
            ("the Meter", _size_when_silent(meter), MAX_METER_BYTES),
        ):
            if size > limit:
                raise attributes.forbidden(
                    f"status.clusters: {subject} would take {size} bytes, but the limit for a Shoot's meter is "
                    f"{limit}. Shorten the entry, or remove entries that are no longer needed"
                )


def _size_when_silent(meter: Object) -> int:
    """Returns the maximum size of a Meter after the server has replaced the conditions of all its Shoots."""
    names = (entry["name"] for entry in clusters_of(meter) if "shoot" in entry)
    # In managedFields, a name is escaped a second time.
    return _size(meter) + sum(_SILENCE_BYTES + 2 * _size(name) for name in names)


def _size_without_conditions(meter: Object) -> int:
    return _size([entry | {"conditions": []} for entry in clusters_of(meter)])


def _size(value: object) -> int:
    return len(codec.encode(value))
