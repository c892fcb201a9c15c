"""Writes a cluster's entry in the status of a Meter, and keeps the entry small enough to be stored."""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from apis.garden.v1beta1.meter import METER
from apis.garden.v1beta1.meter_status import (
    MAX_SHOOT_ENTRY_BYTES,
    MAX_UNCOUNTED_LABELS,
    MAX_UNPRICED_MESSAGE,
    field_manager,
)
from apis.garden.v1beta1.wire.meter import RawMeter, RawMeterEntry, RawUncountedNamespace
from apis.meta.encoding import codec
from quotaapi.kube.api_client import APPLY, KubeClient
from quotaapi.meter.keys import METERS

_MAX_LABEL_BYTES: Final = 64 * 1024
"""The space for the labels of all `uncountedNamespaces`. The server only needs those of namespaces that it lacks."""


async def apply_entry(server: KubeClient, meter: RawMeter, entry: RawMeterEntry) -> None:
    """Creates or replaces a cluster's entry. Raises KubeError."""
    name = meter["metadata"]["name"]
    body = {
        "apiVersion": METER.api_version,
        "kind": METER.kind,
        "metadata": {"name": name, "uid": meter["metadata"]["uid"]},
        "status": {"clusters": [entry]},
    }
    query = {"fieldManager": field_manager(entry["name"]), "force": "true"}
    await server.request("PATCH", f"{METERS.path()}/{name}/status", body, query=query, content_type=APPLY)


def uncounted_namespaces(
    names: Iterable[str], labels_of: Callable[[str], Mapping[str, str] | None]
) -> list[RawUncountedNamespace]:
    """Returns an entry's `uncountedNamespaces`. It names all of them, and adds labels while there is space."""
    listed: list[RawUncountedNamespace] = []
    label_bytes = 0
    for name in sorted(names):
        listed.append({"name": name})
        if label_bytes < _MAX_LABEL_BYTES:
            labels = dict(sorted((labels_of(name) or {}).items())[:MAX_UNCOUNTED_LABELS])
            label_bytes += len(codec.encode(labels))
            listed[-1]["labels"] = labels
    return listed


def shorten_for_shoot(entry: RawMeterEntry) -> None:
    """Drops details from a Shoot's entry until it is within the server's limit."""
    for condition in entry["conditions"]:
        condition["message"] = condition["message"][:MAX_UNPRICED_MESSAGE]
    for examples in (entry.get("unpriced", []), entry.get("uncontrolled", [])):
        while examples and len(codec.encode(entry)) > MAX_SHOOT_ENTRY_BYTES:
            examples.pop()
