"""The stored record of what a namespace's workloads have spent on one day.

A record has a table of names for each *grouping*, which is a value of the bill's `groupBy`: `workload`, or
`object-label:KEY`. While its day is running, the record is a *checkpoint*, from which a restarted server continues.
Afterwards it is *final*, and never changes again.

All replicas count the same spending, and one that was down has counted less. So two versions of a record are merged by
taking the larger amount for each name. It does no harm to store a version twice, or out of order.
"""

from collections.abc import Mapping
from dataclasses import field, replace
from typing import Final

from admission.quota.model.books import decode_amounts, encode_amounts
from apis.garden.v1beta1.reports.bill import WORKLOADS_PER_DAY
from apis.meta.encoding import codec
from apis.meta.storage.record import Record
from apis.meta.types.units import ZERO, AnyAmount, NanoHours, Nanos
from apis.meta.values import Object, valueclass
from quotaapi.quotaserver.workloads.heavy_hitters import largest

Rates = Mapping[str, Mapping[str, Nanos]]
"""Costs per hour, by grouping and then by name."""

_UID: Final = "namespaceUID"


@valueclass
class DayWorkloads:
    """The highest costs of one namespace on one day, by grouping and then by name.

    `namespace_uid` is empty if it is unknown. A checkpoint has the costs up to the time `at`, in Unix milliseconds,
    and the highest `rates` at that time. In a final record, `at` is None.
    """

    namespace_uid: str
    spent: Mapping[str, Mapping[str, NanoHours]]
    at: int | None = None
    rates: Rates = field(default_factory=dict)

    def merged_into(self, stored: DayWorkloads | None) -> DayWorkloads:
        """Returns the record that replaces `stored`, given that a replica has counted this one."""
        if stored is None:
            return self
        if stored.at is None:
            return stored
        later = self if self.at is None or self.at >= stored.at else stored
        if is_other_namespace(self.namespace_uid, stored.namespace_uid):
            return later
        spent = {
            grouping: _maxima(self.spent.get(grouping, {}), stored.spent.get(grouping, {}))
            for grouping in {*self.spent, *stored.spent}
        }
        uid = self.namespace_uid or stored.namespace_uid
        return replace(later, namespace_uid=uid, spent=largest_rows(spent))

    def encode(self) -> bytes:
        stored: Object = {_UID: self.namespace_uid, "spent": _encode_tables(self.spent)}
        if self.at is not None:
            stored |= {"at": self.at, "rates": _encode_tables(self.rates)}
        return codec.encode(stored)


def read_workloads(record: Record | None) -> DayWorkloads | None:
    """Decodes a record that is stored under `~workloads/`, if there is one."""
    if record is None:
        return None
    stored = record.object()
    return DayWorkloads(
        stored[_UID],
        _decode_tables(stored["spent"], NanoHours),
        stored.get("at"),
        _decode_tables(stored.get("rates", {}), Nanos),
    )


def is_other_namespace(uid: str, other_uid: str) -> bool:
    """Reports whether two uids, either of which may be unknown, show that a namespace was recreated."""
    return bool(uid and other_uid) and uid != other_uid


def largest_rows(tables: Mapping[str, Mapping[str, AnyAmount]]) -> dict[str, dict[str, AnyAmount]]:
    """Returns as many rows of each table as a record keeps, and leaves out empty tables."""
    return {grouping: rows for grouping in sorted(tables) if (rows := largest(tables[grouping], WORKLOADS_PER_DAY))}


def _maxima(first: Mapping[str, NanoHours], second: Mapping[str, NanoHours]) -> dict[str, NanoHours]:
    return {name: max(first.get(name, ZERO), second.get(name, ZERO)) for name in {*first, *second}}


def _encode_tables(tables: Mapping[str, Mapping[str, int]]) -> Object:
    return {grouping: encode_amounts(rows) for grouping, rows in tables.items()}


def _decode_tables(stored: Object, unit: type[AnyAmount]) -> dict[str, dict[str, AnyAmount]]:
    return {grouping: decode_amounts(rows, unit) for grouping, rows in stored.items()}
