"""Says how much of a budget is spent, and how long the rest will last."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, date, datetime
from typing import Final, Literal

from apis.garden.v1beta1.budget import Period, WhenSpent, budget_metrics
from apis.garden.v1beta1.budget_use import BudgetUse, uses_at
from apis.garden.v1beta1.metric_names import COST, format_of_limit
from apis.garden.v1beta1.quota import DEFAULT_WARN_AT_PERCENT
from apis.meta.types.quantity import nanos_of
from apis.meta.types.times import next_month, parse_rfc3339
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object
from quotaapi.console.names import canonical

_NEVER: Final = datetime.max.replace(tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class SpentBudget:
    """The budget of one metric at the time `now`. `quota` is the Quota or AppliedQuota that sets it."""

    quota: Object
    use: BudgetUse
    now: datetime

    @property
    def metric(self) -> str:
        return canonical(self.use.name)

    @property
    def renews(self) -> datetime | None:
        once = text_at(self.quota, "spec", "budget", "period") == Period.ONCE
        return None if once else next_month(self.now)

    @property
    def level(self) -> Literal["ok", "near", "full", "over"]:
        if self.use.is_exhausted:
            return "over" if self.use.spent > self.use.hard else "full"
        warn_at = self.quota["spec"].get("warnAtPercent", DEFAULT_WARN_AT_PERCENT)
        return "near" if self.use.percent >= warn_at else "ok"

    @property
    def unit(self) -> str:
        """The words that follow an amount. Money has none."""
        return f" {self.use.unit.name_over_time}".rstrip()

    @property
    def hard(self) -> str:
        return self._text(self.use.hard)

    @property
    def spent(self) -> str:
        return self._text(self.use.spent)

    @property
    def balance(self) -> str:
        """The amount that is left, or by which the budget is overdrawn."""
        return self._text(
            abs(self.use.hard - self._floor(self.use.spent)) or self.use.spent - self.use.hard
        )

    @property
    def falls_short(self) -> bool:
        """Reports whether the budget is spent, or will be before it renews. One that never renews must be low."""
        ends_soon = self.use.runs_out and (self.renews or self.level == "near")
        return self.use.is_exhausted or bool(ends_soon)

    @property
    def forecast(self) -> str:
        """Returns text such as "Runs out on 24 Dec, renews on 1 Jan"."""
        renewal = f"renews on {day_text(self.renews, self.renews)}" if self.renews else ""
        if self.level == "over":
            outlook = f"Overdrawn by {self.balance}{self.unit}"
        elif self.level == "full":
            outlook = "Used up"
        elif (end := self.use.runs_out) is None:
            return f"Lasts until it {renewal}" if renewal else "Never renews"
        elif end.date() <= self.now.date():
            outlook = f"Runs out today at {end:%H:%M} UTC"
        else:
            outlook = f"Runs out on {day_text(end, self.now)}"
        return f"{outlook}, {renewal or 'never renews'}"

    @property
    def deletes_clusters(self) -> bool:
        return text_at(self.quota, "spec", "budget", "whenSpent") == WhenSpent.EXPIRE

    def urgency(self) -> tuple[datetime, int, int]:
        """Returns the sort key that puts the first to run out first."""
        end = self.now if self.use.is_exhausted else self.use.runs_out or _NEVER
        return end, -self.use.percent, self.use.hard - self.use.spent

    def _floor(self, nanos: int) -> int:
        """Rounds down, so that a budget never looks spent before it is. Large budgets of hours lose their decimals."""
        unit = self.use.unit.nanos
        whole = self.metric != COST and self.use.hard >= 100 * unit and self.use.hard % unit == 0
        return nanos - nanos % (unit if whole and nanos >= unit else unit // 100)

    def _text(self, nanos: int) -> str:
        return self.use.unit.text(self._floor(nanos))


def day_text(day: date, today: date) -> str:
    """Formats a day as "24 Dec", with its year if that is not the year of `today`."""
    return f"{day.day} {day:%b}" + ("" if day.year == today.year else f" {day.year}")


def spent_budgets(quota: Object, status: Object, now: datetime) -> list[SpentBudget]:
    """Returns the budgets in the status of a Quota, QuotaUsage or AppliedQuota, carried forward to `now`."""
    if not (budget := dict_at(status, "budget")):
        return []
    now = max(now, parse_rfc3339(budget["asOf"]))
    return [SpentBudget(quota, use, now) for use in uses_at(budget, now)]


def declared_budgets(quota: Object, now: datetime) -> list[SpentBudget]:
    """Returns the budgets in a quota's spec, with nothing spent."""
    uses = (
        BudgetUse(name, format_of_limit(name, hard) == "BinarySI", nanos_of(hard), 0, 0, None)
        for name, hard in budget_metrics(quota, "spec").items()
    )
    return [SpentBudget(quota, use, now) for use in uses]


def most_urgent_budgets(quotas: Iterable[Object]) -> list[SpentBudget]:
    """Returns one budget for each metric of the AppliedQuotas: the first to run out."""
    now = datetime.now(UTC)
    return first_to_run_out(
        each for quota in quotas for each in spent_budgets(quota, quota["status"], now)
    )


def first_to_run_out(budgets: Iterable[SpentBudget]) -> list[SpentBudget]:
    """Returns the most urgent budget of each metric, with `cost` first."""
    found: dict[str, SpentBudget] = {}
    for each in sorted(budgets, key=SpentBudget.urgency):
        found.setdefault(each.metric, each)
    return sorted(found.values(), key=lambda each: (each.metric != COST, each.metric))
