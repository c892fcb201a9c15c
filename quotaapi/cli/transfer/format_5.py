"""Converts the records of an export in format 5 to the current format.

Format 5 was used by pilot installations, before the first release. Servers don't read it, so an export and an
import are the only way to keep that data.

Field names and values are spelled out here instead of being imported, because format 5 never changes.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Final

from admission.enforcement.heartbeats import Heartbeat, Sender
from admission.quota.model.spending import moment_of
from apis.garden.storage_keys import refusal_index_key
from apis.garden.v1beta1.metering.meter_status import owes_heartbeats
from apis.meta.storage.record import Record
from apis.meta.unstructured import at, text_at
from apis.meta.values import Object
from quotaapi.cli.transfer.format_5_corrections import convert_corrections
from quotaapi.cli.transfer.format_5_history import with_history_by_month
from storage.etcd import wire

FORMAT: Final = 5

_PERIODS: Final = ("Day", "Week", "Month", "Quarter", "Year", "Once")


def convert(records: Iterable[Record]) -> Iterator[Record]:
    """Yields the records in the current format.

    The same input always gives the same records in the same order, which an interrupted import relies on.
    """
    return _with_heartbeats(_converted(records))


def _converted(records: Iterable[Record]) -> Iterator[Record]:
    for record in map(_with_named_periods, with_history_by_month(convert_corrections(records))):
        if record.key.startswith("~refusals/"):
            yield from _refusal_index(record)
        converter = _CONVERTERS.get("/".join(record.key.split("/")[:2]))
        if converter is None:
            yield record
            continue
        obj = wire.decode(record.body)
        converter(obj)
        yield Record(record.key, 0, 0, wire.encode(obj), record.header)


def _with_heartbeats(records: Iterable[Record]) -> Iterator[Record]:
    """Adds a last heartbeat for each working meter, so that the time until it is back becomes a gap.

    Format 5 had no heartbeats, and an export doesn't say when it was made. The latest write to a ledger is the last
    time at which the old installation is known to have worked.
    """
    senders: list[Sender] = []
    last_write_millis = 0
    for record in records:
        yield record
        if record.header.spending is not None:
            last_write_millis = max(last_write_millis, record.header.spending["at"])
        if record.key.startswith("garden.sapcloud.io/meters/"):
            senders += _working_senders(wire.decode(record.body))
    if last_write_millis:
        for sender in senders:
            time = moment_of(last_write_millis)
            yield Record(sender.key, 0, 0, Heartbeat(sender, time, time).encode())


def _working_senders(meter: Object) -> Iterator[Sender]:
    for entry in at(meter, "status", "clusters") or ():
        if owes_heartbeats({**entry, "sendsHeartbeats": True}, in_shoot="shoot" in entry):
            yield Sender(meter["metadata"]["name"], entry["name"], text_at(entry, "shoot", "namespace"))


def _with_named_periods(record: Record) -> Record:
    """Converts the sums of a budget. Format 5 had one string for each metric, with a number for each of `_PERIODS`."""
    if record.header.spending is None:
        return record
    spending = dict(record.header.spending)
    for field in spending.keys() & {"before", "corrected"}:
        spending[field] = {metric: _by_period(text) for metric, text in spending[field].items()}
    return replace(record, header=replace(record.header, spending=spending))


def _by_period(text: str) -> dict[str, str]:
    amounts = zip(_PERIODS, text.split(), strict=True)
    return {period: amount for period, amount in amounts if amount != "0"}


def _refusal_index(refusals: Record) -> Iterator[Record]:
    """Yields the index entries that lead from quotas to a record of refusals. Format 5 had no such index."""
    causes = (cause for row in wire.decode(refusals.body)["rows"] for cause in row["causes"])
    for quota in sorted({name for cause in causes for name, _uid in cause["lineage"]}):
        yield Record(refusal_index_key(refusals.key, quota), 0, 0, b"{}")


def _convert_budget(obj: Object) -> None:
    if at(obj, "spec", "budget", "whenSpent") == "Refuse":
        obj["spec"]["budget"]["whenSpent"] = "Deny"
    _rename(obj, ("status", "budget"), {"asOf": "observedTime", "renewsAt": "renewalTime"})
    for metric in at(obj, "status", "budget", "metrics") or ():
        path = ("status", "budget", "metrics", metric)
        _rename(obj, path, {"rate": "running", "runsOutAt": "exhaustionTime"})


def _convert_request(request: Object) -> None:
    _rename(request, ("spec",), {"until": "expirationTime"})
    _rename(request, ("status",), {"decidedAt": "decisionTime"})
    _rename(request, ("status", "granted"), {"until": "expirationTime"})


def _convert_claim(claim: Object) -> None:
    if eviction := at(claim, "status", "eviction"):
        namespace, _, name = eviction["quota"].partition("/")
        eviction["quota"] = {"namespace": namespace, "name": name}
        _rename(claim, ("status", "eviction"), {"quota": "quotaRef", "time": "scheduledTime"})


_CONVERTERS: Final[Mapping[str, Callable[[Object], None]]] = {
    "garden.sapcloud.io/quotaclaims": _convert_claim,
    "garden.sapcloud.io/quotarequests": _convert_request,
    "garden.sapcloud.io/quotas": _convert_budget,
    "garden.sapcloud.io/quotausages": _convert_budget,
}
"""For each resource that has changed, a function that converts one of its objects in place."""


def _rename(obj: Object, path: tuple[str, ...], new_names: Mapping[str, str]) -> None:
    """Renames fields of the structure at `path`. They keep their owners in `managedFields`."""
    if fields := at(obj, *path):
        renamed = {new_names.get(name, name): value for name, value in fields.items()}
        at(obj, *path[:-1])[path[-1]] = renamed
    for entry in at(obj, "metadata", "managedFields") or ():
        owned = at(entry, "fieldsV1", *(f"f:{step}" for step in path)) or {}
        for old, new in new_names.items():
            if f"f:{old}" in owned:
                owned[f"f:{new}"] = owned.pop(f"f:{old}")
