"""Formats a bill's gaps for exports, which have no place for the server's warnings."""

from collections.abc import Sequence
from datetime import date
from typing import Final

from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.wire.bill import RawGap
from apis.meta.abridging import abridged

_MAX_CHARACTERS: Final = 30_000
"""Spreadsheets truncate a cell at 32,767 characters."""

_MAX_LISTED: Final = 80


def gaps_cell(gaps: Sequence[RawGap], day: date | None = None, namespace: str = "") -> str:
    """Lists gaps in the form `START/END CLUSTER (METERS) for NAMESPACES; ...`.

    As in ISO 8601, the end of an ongoing gap is `..`. For a row that is about one `day` or one `namespace`, only the
    gaps that concern it are listed. Those of all namespaces come first, so that a tenant can't push them out.
    """
    relevant = [
        gap
        for gap in sorted(gaps, key=lambda gap: bool(_namespaces(gap)))
        if (not namespace or _concerns(gap, namespace)) and (day is None or _touches(gap, day))
    ]
    texts = [_describe(gap, namespace) for gap in relevant[:_MAX_LISTED]]
    while sum(map(len, texts)) > _MAX_CHARACTERS:
        texts.pop()
    return "; ".join(abridged(texts, _MAX_LISTED, total=len(relevant)))


def _describe(gap: RawGap, namespace: str) -> str:
    text = f"{gap['startTime']}/{gap.get('endTime', '..')} {gap.get('cluster') or gap['namespace']}"
    if "meters" in gap:
        text += f" ({', '.join(gap['meters'])})"
    if "affectedNamespaces" in gap:
        text += f" for {namespace or some_names(gap['affectedNamespaces'])}"
    return text


def _namespaces(gap: RawGap) -> Sequence[str]:
    return [gap["namespace"]] if "namespace" in gap else gap.get("affectedNamespaces", ())


def _concerns(gap: RawGap, namespace: str) -> bool:
    return not _namespaces(gap) or namespace in _namespaces(gap)


def _touches(gap: RawGap, day: date) -> bool:
    midnight = f"{day}T00:00:00Z"
    return gap["startTime"] <= f"{day}T23:59:59Z" and gap.get("endTime", midnight) >= midnight
