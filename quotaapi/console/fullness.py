"""Computes how full a quota or a project is."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from admission.charged_kinds import CHARGED_KINDS
from apis.garden.v1beta1.appliedquota import currency_of, with_currency
from apis.meta.unstructured import own_namespace, text_at
from apis.meta.values import Object
from quotaapi.console.limits import (
    AppliedBudget,
    AppliedLimit,
    applied_budgets,
    applied_limits,
    first_to_run_out,
    is_shared,
)
from quotaapi.console.names import full_name

_LEVELS: Final = ("over", "full", "near", "ok")


@dataclass(frozen=True, slots=True)
class Fullness:
    """The limits and budgets of a quota or project with their usage.

    `source` is the Quota or AppliedQuota. `measured` is false if its usage may not be read.
    """

    name: str
    source: Object
    limits: Sequence[AppliedLimit]
    budgets: Sequence[AppliedBudget]
    measured: bool = True

    @property
    def level(self) -> str:
        levels = [each.level for each in self.limits] + [each.level for each in self.budgets]
        return min(levels, key=_LEVELS.index, default="ok")

    @property
    def is_about_budget(self) -> bool:
        """Reports whether a budget, and no limit, is the reason for `level`."""
        return all(limit.level != self.level for limit in self.limits)

    def urgency(self) -> tuple[int, int, str]:
        """Returns the sort key that puts the fullest first."""
        percents = [it.percent for it in self.limits] + [it.percent for it in self.budgets]
        return _LEVELS.index(self.level), -max(percents, default=0), self.name


def of_quota(
    quota: Object,
    in_namespaces: Sequence[Object] | None,
    now: datetime | None = None,
    currency: str = "",
) -> Fullness:
    """Returns how full a Quota is, given its AppliedQuotas, or None if those may not be read.

    With scope `project`, each metric shows the namespace that is nearest to its limit, or the first to run out.
    """
    currency = currency or currency_of(*in_namespaces or ())
    ledgers = [with_currency(quota, currency), *(in_namespaces or ())]
    if is_shared(quota):
        # All have the same numbers, but were read at different times.
        limits = applied_limits(ledgers[:1])
        ledgers = [max(ledgers, key=lambda it: text_at(it, "status", "budget", "asOf"))]
    else:
        limits = list({it.metric: it for it in sorted(applied_limits(ledgers), key=_rank)}.values())
    budgets = first_to_run_out(applied_budgets(ledgers, now))
    measured = is_shared(quota) or in_namespaces is not None
    return Fullness(full_name(quota), with_currency(quota, currency), limits, budgets, measured)


def of_namespace(applied: Object, now: datetime) -> Fullness:
    """Returns a project's part of a shared quota, or its usage of its own share."""
    if is_shared(applied):
        status = {"hard": applied["status"]["hard"], "used": applied["status"]["usedHere"]}
        applied = applied | {"spec": applied["spec"] | {"budget": {}}, "status": status}
    budgets = first_to_run_out(applied_budgets([applied], now))
    return Fullness(own_namespace(applied), applied, applied_limits([applied]), budgets)


def in_use(in_namespaces: Sequence[Object]) -> list[Object]:
    """Returns those AppliedQuotas on which their project is charged for anything."""
    return [it for it in in_namespaces if any(it["status"].get(plural) for plural in CHARGED_KINDS)]


def _rank(it: AppliedLimit) -> tuple[str, bool, int, int, int]:
    """Sorts the fullest project last. If none uses anything, that is one without a grant."""
    return it.metric, it.level == "over", it.percent, it.used_nanos, -it.limit.nanos
