"""Typed representations of the `teams` and `outlook` fields of a Bill. Amounts are in nanos."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date

from apis.garden.v1beta1.budget_use import BudgetUse, uses_at
from apis.garden.v1beta1.common import Action
from apis.garden.v1beta1.period import Period
from apis.garden.v1beta1.wire.bill import RawBill, RawOutlook, RawPreviousMonth, RawTeamBudget
from apis.meta.types.quantity import nanos_of
from apis.meta.types.times import parse_rfc3339


@dataclass(frozen=True, slots=True)
class TeamLimit:
    """A limit that covers all of one team's usage, and no other team's.

    `state` is the limit's state as the API reports it, such as NearLimit.
    """

    hard: int
    state: str


@dataclass(frozen=True, slots=True)
class TeamBudget:
    """The team's budget that will run out first."""

    use: BudgetUse
    period: Period
    state: str


@dataclass(frozen=True, slots=True)
class Team:
    """A team in the bill. A team is either a single namespace, or a group of namespaces that share a quota.

    The keys of `limits` are `gpu`, `cpu` and `memory`. `quota` is the team's most specific quota as
    `namespace/name`, or empty if it has none.
    """

    name: str
    namespaces: Sequence[str]
    quota: str
    only_warns: bool
    limits: Mapping[str, TeamLimit]
    budget: TeamBudget | None


@dataclass(frozen=True, slots=True)
class Outlook:
    """The cost forecast for the current month.

    `spent` and `forecasts` are keyed by the names of the bill's rows, and are rounded to whole cents.
    `remaining_days` contains the cost that is still expected on each day, starting with today.
    """

    forecast: int
    spent: Mapping[str, int]
    forecasts: Mapping[str, int]
    remaining_days: Mapping[date, int]
    previous_total: int
    previous_days: Mapping[date, int]


def parse_teams(bill: RawBill) -> dict[str, Team]:
    """Returns the teams in a Bill object from the API, keyed by name."""
    return {
        item["name"]: Team(
            name=item["name"],
            namespaces=item["namespaces"],
            quota=item.get("quota", ""),
            only_warns=item.get("action") == Action.WARN,
            limits={
                measure: TeamLimit(nanos_of(limit["hard"]), limit["state"])
                for measure, limit in item["limits"].items()
            },
            budget=_budget(item["budget"], bill) if "budget" in item else None,
        )
        for item in bill.get("teams", ())
    }


def parse_outlook(bill: RawBill) -> Outlook | None:
    """Returns the forecast in a Bill object from the API, or None if it was not requested."""
    if (outlook := bill.get("outlook")) is None:
        return None
    previous = outlook.get("previous", {})
    return Outlook(
        forecast=nanos_of(outlook["forecast"]),
        spent={row["name"]: nanos_of(row["spent"]) for row in outlook["rows"]},
        forecasts={row["name"]: nanos_of(row["forecast"]) for row in outlook["rows"]},
        remaining_days=_days(outlook),
        previous_total=nanos_of(previous.get("total", "0")),
        previous_days=_days(previous),
    )


def _budget(item: RawTeamBudget, bill: RawBill) -> TeamBudget:
    status = {
        "observedTime": bill["observedTime"],
        "period": item["period"],
        "metrics": {item["metric"]: item},
    }
    (use,) = uses_at(status, parse_rfc3339(bill["observedTime"]), bill.get("currency", ""))
    return TeamBudget(use, Period(item["period"]), item["state"])


def _days(parent: RawOutlook | RawPreviousMonth) -> dict[date, int]:
    days = parent.get("days", ())
    return {date.fromisoformat(day["date"]): nanos_of(day["cost"]) for day in days}
