"""Keeps a Meter's entry in the status of the MeteredCluster small enough to be stored."""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from apis.garden.v1beta1.metering.meter_status import MAX_UNCOUNTED_LABELS
from apis.garden.v1beta1.wire.meter import RawUncountedNamespace
from apis.meta.encoding import codec

_MAX_LABEL_BYTES: Final = 64 * 1024
"""The space for the labels of all `uncountedNamespaces`. The server only needs those of namespaces that it lacks."""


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
