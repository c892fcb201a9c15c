"""Adds annotations to the audit event of an API request, to record the outcome of quota admission.

quotas      the quotas that the request is charged to or refers to: `garden-trial/total,garden-trial/trial`
charge      the usage that it adds to them, negative if it releases usage: `cpu=4,memory=16Gi`
grants      the QuotaRequests that raised the limits for it
exceeded    the limits that refused it: `garden-trial/total[cpu]`
limits      the changed limits of a quota, before and after: `cpu=20->40`
granted     the amounts that a decision on a QuotaRequest grants: `cpu=8`, or `nothing`
"""

from collections.abc import Collection, Iterator, Mapping
from typing import Final

from admission.interface import ObjectWrite
from admission.quota.charged_kind import ChargedKinds
from admission.quota.model.grants import grant_of
from admission.quota.model.usage import Usage, decode, difference, encode, without_adjustments
from apis.garden.storage_keys import parse_object_key
from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.quotas.refusal_causes import shortages_of
from apis.group import GROUP
from apis.meta import trace
from apis.meta.errors import StatusError
from apis.meta.storage.transaction import Committed
from apis.meta.types.quantity import nanos_of
from apis.meta.types.units import ZERO
from apis.meta.values import Object

PREFIX: Final = f"quota.{GROUP}/"

_CHARGE: Final = f"{PREFIX}charge"
_NONE: Final = "none"


def note_write(write: ObjectWrite, kinds: ChargedKinds, ledgers: Collection[str], committed: Committed | None) -> None:
    """Adds the audit annotations for an admitted request.

    `ledgers` contains the keys of the ledgers that were charged. `committed` is None for a dry run.
    """
    annotations = _recorded()
    if annotations is None or committed is None:
        return
    plural = write.attributes.resource.plural
    if plural in kinds:
        if ledgers:
            _note_charge(annotations, write, ledgers, committed)
    elif plural == "quotas":
        if limits := ",".join(_changed_limits(write.attributes.old, write.attributes.obj)):
            annotations[f"{PREFIX}limits"] = limits
    elif plural == "quotarequests":
        _note_grant(annotations, write)


def note_refusal(refusal: StatusError) -> None:
    annotations = _recorded()
    if annotations is not None and refusal.details is not None:
        causes = refusal.details.get("causes", ())
        if exceeded := [shortage.field for shortage in shortages_of(causes)]:
            annotations[f"{PREFIX}exceeded"] = ",".join(exceeded)


def _recorded() -> dict[str, str] | None:
    noted = trace.current()
    return noted.annotations if noted is not None else None


def _note_charge(
    annotations: dict[str, str], write: ObjectWrite, ledgers: Collection[str], committed: Committed
) -> None:
    """Adds the change in an object's charge to the `charge` audit annotation.

    The amounts are added to any that the annotation already contains, because one request may delete many
    objects.
    """
    record = committed.records.get(write.key)
    usages = _quotas_by_usage(ledgers)
    _note_names(annotations, "quotas", usages.values())
    total = _parse(annotations.get(_CHARGE, ""))
    stored = write.stored.header.charge if write.stored is not None else None
    charge = record.header.charge if record is not None else None
    for metric, nanos in difference(decode(charge), decode(stored)).items():
        total[metric] = total.get(metric, ZERO) + nanos
    if amounts := encode(without_adjustments(total)):
        annotations[_CHARGE] = _join(amounts)
    if record is not None:
        for key in ledgers:
            if (ledger := committed.records.get(key)) and ledger.header.grants:
                _note_names(annotations, "grants", ledger.header.grants)


def _note_names(annotations: dict[str, str], key: str, names: Collection[str]) -> None:
    if before := annotations.get(PREFIX + key):
        names = {*names, *before.split(",")}
    if names:
        annotations[PREFIX + key] = ",".join(sorted(names))


def _note_grant(annotations: dict[str, str], write: ObjectWrite) -> None:
    before = grant_of(write.attributes.old)
    after = grant_of(write.attributes.obj)
    if before == after:
        return
    request: Object = write.attributes.obj or write.attributes.old or {}
    annotations[f"{PREFIX}quotas"] = str(quota_of(request))
    granted = dict(after["metrics"]) if after is not None else {}
    if after is not None:
        granted |= {f"budget[{name}]": amount for name, amount in after.get("budget", {}).items()}
    if after is not None and after["days"]:
        granted["additionalLifetimeDays"] = str(after["days"])
    annotations[f"{PREFIX}granted"] = _join(granted) or "nothing"


def _quotas_by_usage(ledgers: Collection[str]) -> Mapping[str, str]:
    """Maps the storage key of each QuotaUsage in `ledgers` to the `namespace/name` of its quota."""
    return {
        key: parsed[2].replace(".", "/", 1)
        for key in ledgers
        if (parsed := parse_object_key(key)) and parsed[0] == "quotausages"
    }


def _changed_limits(old: Object | None, new: Object | None) -> Iterator[str]:
    before, after = (((obj or {}).get("spec") or {}).get("metrics") or {} for obj in (old, new))
    for metric in sorted({*before, *after}):
        if before.get(metric) != after.get(metric):
            yield f"{metric}={before.get(metric, _NONE)}->{after.get(metric, _NONE)}"


def _join(amounts: Mapping[str, str]) -> str:
    return ",".join(map("=".join, amounts.items()))


def _parse(text: str) -> Usage:
    pairs = (part.split("=") for part in text.split(",") if part)
    return {metric: nanos_of(amount) for metric, amount in pairs}
