"""Reads from a QuotaReview how much of each limit something needs, and formats that for "Would it fit?"."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Final, cast

from apis.garden.v1beta1.common.amounts import exact_text, in_one_unit, is_size, parsed_nanos
from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.common.metric_names import COST, format_of
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.gardener.cloudprofile import MACHINE_PRICE
from apis.garden.v1beta1.quotas.refusal_causes import ExceededLimit
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.meta.types.quantity import NANOS, Quantity, coerce, nanos_of, text_of
from apis.meta.values import Object
from quotaapi.console.model.limits import AppliedLimit, applied_limits

_MEBI: Final = 2**20 * NANOS
_MACHINE_FIELDS: Final = {"gpu": "gpu", "cpu": "cpu", "memory": "memory", COST: MACHINE_PRICE}
"""Maps each metric that depends on the machine type to the corresponding field of a CloudProfile's machine type."""


@dataclass(frozen=True, slots=True)
class Need:
    """The amount (`nanos`) that a cluster or claim would add to the usage of one limit (`of`).

    `requested` is the increase that pending quota requests ask for. It doesn't count as missing.
    """

    of: AppliedLimit
    nanos: int
    is_enforced: bool = True
    requested: int = 0

    @property
    def missing(self) -> int:
        """The amount, in nanos, by which the limit would have to be raised for the object to fit."""
        limit = self.of
        return max(0, limit.used_nanos + self.nanos - limit.limit.nanos - self.requested) if self.nanos > 0 else 0

    @property
    def only_warns(self) -> bool:
        return self.of.only_warns or not self.is_enforced

    def texts(self) -> dict[str, str]:
        """Returns the amounts `hard`, `left`, `needs`, `missing` and `over`. The last is "" within the limit."""
        return _texts(self.of.name, self.of.limit, self.of.used_nanos, self.nanos, self.requested)

    def to_ask(self) -> str:
        """Returns the missing amount as a quantity for a quota request. An odd size is rounded up to whole Mi."""
        text = self.texts()["missing"]
        if parsed_nanos(text) == self.missing:
            return text
        if is_size(self.of.metric):
            return text_of(self.missing + -self.missing % _MEBI, "BinarySI")
        return exact_text(Quantity(self.missing, self.of.limit.format))


def limit_texts(limit: ExceededLimit) -> dict[str, str]:
    """Like `Need.texts`, but for the cause of a refusal."""
    return _texts(limit.name, Quantity(limit.limited, limit.format), limit.used, limit.requested)


def _texts(metric: str, hard: Quantity, used: int, needed: int, requested: int = 0) -> dict[str, str]:
    amounts = max(0, hard.nanos - used), needed, max(0, used + needed - hard.nanos - requested)
    texts = dict(zip(("hard", "left", "needs", "missing"), in_one_unit(metric, hard, *amounts), strict=True))
    texts["over"] = in_one_unit(metric, hard, used - hard.nanos, *amounts)[1] if used > hard.nanos else ""
    # Under a limit such as 100G, the 64Gi that the user has entered would be hard to recognize.
    if texts["needs"].startswith("~") and is_size(metric) and needed % _MEBI == 0:
        texts["needs"] = text_of(needed, "BinarySI")
    return texts


def needs_of_review(review: Object, applied: Sequence[RawAppliedQuota]) -> list[Need]:
    """Returns a Need for each limit in a QuotaReview's status.

    All amounts come from the review. `applied` is only used to look up whom to contact about each quota.
    """
    specs: dict[QuotaRef, Any] = {quota_of(quota): quota["spec"] for quota in applied}
    found = []
    for reviewed in review.get("quotas", ()):
        reference = {"namespace": reviewed["namespace"], "name": reviewed["name"]}
        spec = specs.get(QuotaRef(reviewed["namespace"], reviewed["name"]), {})
        quota = {"spec": spec | {"quotaRef": reference, "scope": reviewed["scope"]}}
        metrics = reviewed["metrics"]
        status = {key: {name: metrics[name][key] for name in metrics} for key in ("hard", "used")}
        found += [
            Need(limit, nanos_of(metrics[limit.name]["requested"]))
            for limit in applied_limits([cast("RawAppliedQuota", quota | {"status": status})])
        ]
    return found


def deciding(needs: Iterable[Need]) -> list[Need]:
    """Returns one Need for each metric whose usage would change.

    If several quotas limit the metric, the one with the least headroom is used, because it decides whether
    the object fits. A quota that only warns comes last. The Needs that exceed their limit come first.
    """
    found: dict[str, Need] = {}
    for need in sorted(
        needs, key=lambda candidate: (candidate.only_warns, -candidate.missing, candidate.of.left_nanos)
    ):
        if need.nanos:
            found.setdefault(need.of.metric, need)
    return sorted(found.values(), key=lambda need: (not need.missing, need.of.metric))


def machine_facts(machine: Object) -> str:
    """Describes a machine type, as in "4 CPUs, 61Gi, 1 GPU, 0.9 per hour"."""
    nanos = {metric: nanos_of(coerce(machine.get(field, 0)) or "0") for metric, field in _MACHINE_FIELDS.items()}
    text = {metric: in_one_unit(metric, Quantity(amount, format_of(metric)))[0] for metric, amount in nanos.items()}
    cpus, gpus = (f"{text[metric]} {metric.upper()}{'s' * (nanos[metric] != NANOS)}" for metric in ("cpu", "gpu"))
    price = f"{text[COST]} per hour" if MACHINE_PRICE in machine else ""
    return ", ".join(filter(None, (cpus, text["memory"], gpus if nanos["gpu"] else "", price)))
