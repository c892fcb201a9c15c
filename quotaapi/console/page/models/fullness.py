"""Computes how full a quota or a project is."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from apis.garden.v1beta1.quota import Scope
from apis.meta.unstructured import dict_at, own_namespace
from apis.meta.values import Object
from quotaapi.console.display import UsedLimit, used_limits
from quotaapi.console.names import full_name
from quotaapi.console.page.models.budgets import (
    SpentBudget,
    declared_budgets,
    first_to_run_out,
    spent_budgets,
)

_LEVELS: Final = ("over", "full", "near", "ok")


@dataclass(frozen=True, slots=True)
class Fullness:
    """The limits and budgets of a quota or project with their usage.

    `measured` is false if the visitor may not see usage.
    """

    name: str
    source: Object
    limits: Sequence[UsedLimit]
    budgets: Sequence[SpentBudget] = ()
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
        percents = [it.percent for it in self.limits] + [it.use.percent for it in self.budgets]
        return _LEVELS.index(self.level), -max(percents, default=0), self.name


def of_quota(quota: Object, usages: Sequence[Object] | None) -> Fullness:
    """Returns how full a quota is. With scope `project`, each metric shows the project nearest to its limit."""
    name, spec = full_name(quota), quota["spec"]
    own = used_limits({"hard": spec["metrics"], "used": dict_at(quota, "status", "used")}, spec)
    now = datetime.now(UTC)
    ledgers = usages or () if spec["scope"] == Scope.PROJECT else [quota]
    spent = [it for each in ledgers for it in spent_budgets(quota, each.get("status", {}), now)]
    budgets = first_to_run_out(spent or declared_budgets(quota, now))
    if spec["scope"] != Scope.PROJECT:
        return Fullness(name, quota, own, budgets)
    shares = [limit for usage in usages or () for limit in used_limits(usage["status"], spec)]
    shares.sort(key=lambda limit: (limit.percent, limit.level == "over", limit.used_nanos))
    fullest = {limit.metric: limit for limit in shares if limit.used_nanos}
    limits = [fullest.get(limit.metric, limit) for limit in own]
    return Fullness(name, quota, limits, budgets, measured=usages is not None)


def of_project(quota: Object, usage: Object) -> Fullness:
    """Returns a project's part of a shared quota, or its usage of its own share."""
    status = {"hard": quota["spec"]["metrics"], **usage["status"]}
    budgets = first_to_run_out(spent_budgets(quota, status, datetime.now(UTC)))
    return Fullness(own_namespace(usage), usage, used_limits(status, quota["spec"]), budgets)
