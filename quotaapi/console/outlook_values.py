"""The fields `teams` and `outlook` of the server's bill as typed values. Amounts are in nanos."""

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
    """A limit that counts exactly what a team has in use. `state` is that of the API, such as NearLimit."""

    hard: int
    state: str


@dataclass(frozen=True, slots=True)
class TeamBudget:
    """The budget of a team that runs out first."""

    use: BudgetUse
    period: Period
    state: str


@dataclass(frozen=True, slots=True)
class Team:
    """A shared quota with its namespaces, or a namespace on its own. `limits` are by `gpu`, `cpu` and `memory`.

    `quota` is the narrowest quota as `namespace/name`, or empty if there is none.
    """

    name: str
    namespaces: Sequence[str]
    quota: str
    only_warns: bool
    limits: Mapping[str, TeamLimit]
    budget: TeamBudget | None


@dataclass(frozen=True, slots=True)
class Outlook:
    """Where the month is heading. `spent` and `forecasts` are by the names of the bill's rows, and in whole cents.

    `remaining_days` has the cost that is still to come on each day, beginning with today.
    """

    forecast: int
    spent: Mapping[str, int]
    forecasts: Mapping[str, int]
    remaining_days: Mapping[date, int]
    previous_total: int
    previous_days: Mapping[date, int]


def parse_teams(bill: RawBill) -> dict[str, Team]:
    """Returns the teams of a Bill of the API by name."""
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
    """Returns the outlook of a Bill of the API, or None if it was not requested."""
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
    status = {"asOf": bill["asOf"], "period": item["period"], "metrics": {item["metric"]: item}}
    (use,) = uses_at(status, parse_rfc3339(bill["asOf"]), bill.get("currency", ""))
    return TeamBudget(use, Period(item["period"]), item["state"])


def _days(parent: RawOutlook | RawPreviousMonth) -> dict[date, int]:
    days = parent.get("days", ())
    return {date.fromisoformat(day["date"]): nanos_of(day["cost"]) for day in days}
