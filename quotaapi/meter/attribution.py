"""Determines an object's workload and labels. Reports use both to group charges.

Tenants control owner references and labels, so these never affect whether an object is admitted. If a value
is too long or contains invalid characters, it is sanitized rather than refused.
"""

import re
import sys
from collections.abc import Iterable
from typing import Final, NamedTuple

from apis.garden.v1beta1.wire.quotaclaim import RawQuotaClaim
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object
from quotaapi.meter.slow_start import workload_of

_ODD: Final = re.compile("[^-A-Za-z0-9_.:]")


class Attribution(NamedTuple):
    """The workload and the labels under which an object appears in reports.

    `workload` is a name such as `Deployment/web`, or an empty string. `labels` contains sorted (key, value)
    pairs.
    """

    workload: str = ""
    labels: tuple[tuple[str, str], ...] = ()

    def patch_from(self, before: "Attribution") -> Object:
        """Returns the merge patch that changes a claim's `spec.objectRef` from `before` to this attribution."""
        patch: Object = {}
        if self.workload != before.workload:
            patch["workload"] = self.workload or None
        if self.labels != before.labels:
            patch["labels"] = {key: None for key, _ in before.labels} | dict(self.labels)
        return patch


def attribution_of(obj: Object, keys: Iterable[str]) -> Attribution:
    """Returns an object's workload and labels.

    A label is only included if its key is in `keys` and its value isn't empty.
    """
    labels = dict_at(obj, "metadata", "labels")
    _, kind, name = workload_of(obj) or ("", "", "")
    # A Deployment names its ReplicaSets by appending this label's value to its own name.
    suffix = f"-{text_at(labels, 'pod-template-hash')}"
    if kind == "ReplicaSet" and suffix != "-" and name.endswith(suffix):
        kind = "Deployment"
        name = name.removesuffix(suffix)
    workload = f"{_plain(kind, 63)}/{_plain(name, 253)}" if kind else ""
    values = ((key, _plain(text_at(labels, key), 63)) for key in sorted(keys))
    return Attribution(sys.intern(workload), tuple(pair for pair in values if pair[1]))


def stored_attribution(claim: RawQuotaClaim) -> Attribution:
    ref = claim["spec"].get("objectRef", {})
    labels = tuple(sorted(ref.get("labels", {}).items()))
    return Attribution(sys.intern(ref.get("workload", "")), labels)


def _plain(text: str, length: int) -> str:
    return _ODD.sub("_", text[:length])
