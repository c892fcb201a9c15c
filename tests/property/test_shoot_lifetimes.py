"""Shoots live exactly as long as a short model of docs/gardener/accounts.md says. Times are in days.

An edit that is undone while there is no leader may have either result. The model takes the one that the server
gives: a longer lifetime leaves no trace, and a shorter one still cancels extensions.

The hour after an outage is shorter than any step, so an overdue Shoot lives until the next day.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from math import inf
from typing import Any

from hypothesis import Phase, example, given, settings
from hypothesis import strategies as st

from tests.helpers.in_process.trial import GRACE_DAYS, Trial, a_trial
from tests.helpers.status_errors import raises_status

Step = tuple[Any, ...]


@dataclass
class Shoot:
    """A missing date is infinite. `shortened` has the quotas whose shorter lifetimes the leader has yet to apply."""

    created: int
    date: float
    chosen: float
    shortened: set[str] = field(default_factory=set)


class Model:
    def __init__(self) -> None:
        self.today = 0
        self.back = -1
        self.has_leader = True
        self.lifetimes: dict[str, float] = {"each": 14, "total": inf}
        self.bound = {"each"}
        self.grants: dict[str, int] = {}
        self.shoots: dict[str, Shoot] = {}

    def end(self, created: int, quotas: set[str]) -> float:
        days = self.lifetimes | {"each": self.lifetimes["each"] + sum(self.grants.values())}
        return created + min((days[quota] for quota in quotas), default=inf)

    def create(self, name: str, date: int | None) -> None:
        end = self.end(self.today, self.bound)
        self.shoots[name] = Shoot(self.today, date or end, date if date and date != end else inf)

    def set_date(self, shoot: Shoot, date: float) -> None:
        end = self.end(shoot.created, self.bound)
        if date == inf and end < inf:
            if shoot.chosen < inf:
                shoot.date = max(shoot.date, end)
            shoot.chosen = inf
        elif date != shoot.date:
            shoot.date = date
            shoot.chosen = date if date < end else inf

    def change(self, lifetimes: dict[str, float], bound: set[str]) -> None:
        before = {quota: self.lifetimes[quota] for quota in self.bound}
        for shoot in self.shoots.values():
            shoot.shortened |= {quota for quota in bound if lifetimes[quota] < before.get(quota, inf)}
        self.lifetimes = lifetimes
        self.bound = bound

    def settle(self) -> None:
        for shoot in self.shoots.values():
            shortened_end = self.end(shoot.created, shoot.shortened & self.bound)
            shoot.shortened.clear()
            shoot.date = min(shoot.date, max(shortened_end, self.today + GRACE_DAYS))
            limit = min(self.end(shoot.created, self.bound), shoot.chosen)
            shoot.date = max(shoot.date, limit)
        self.shoots = {name: shoot for name, shoot in self.shoots.items() if self.survives(shoot)}

    def survives(self, shoot: Shoot) -> bool:
        has_reprieve = self.today == self.back and shoot.date < self.back
        return shoot.date > self.today or has_reprieve


async def take(step: Step, name: str, trial: Trial, model: Model) -> None:
    """Applies a step to both the server and the model, unless it is impossible. A new object is called `name`."""
    match step:
        case "create", days:
            date = days and model.today + days
            model.create(name, date)
            await trial.create(name, date)
        case "date", index, age if model.shoots:
            name, shoot = list(model.shoots.items())[index % len(model.shoots)]
            # test_lifetime_shortening.py covers the dates that are set while a shortening is pending.
            if not shoot.shortened:
                await set_date(age and shoot.created + age, name, trial, model)
        case "lifetime", quota, days:
            model.change(model.lifetimes | {quota: days or inf}, model.bound)
            await trial.set_lifetime(days, quota)
        case "bind", quotas:
            model.change(model.lifetimes, quotas)
            await trial.bind(*sorted(quotas))
        case "grant", days if model.lifetimes["each"] < inf:
            model.grants[name] = days
            await trial.grant(days, name)
        case ("revoke",) if model.grants:
            await trial.revoke(model.grants.popitem()[0])
        case _:
            await let_happen(step, trial, model)


async def set_date(date: int | None, name: str, trial: Trial, model: Model) -> None:
    """Sets or removes a Shoot's date. Only an overdue Shoot can get one that has passed."""
    shoot = model.shoots[name]
    if date and date <= model.today < shoot.date:
        with raises_status(403, "future"):
            await trial.set_date(date, name)
    else:
        model.set_date(shoot, date or inf)
        await trial.set_date(date, name)


async def let_happen(step: Step, trial: Trial, model: Model) -> None:
    """Applies a step that is no edit."""
    match step:
        case "wait", days:
            model.today += days
            await trial.wait(days)
        case "outage", days:
            model.today += days
            model.back = model.today
            model.has_leader = True
            await trial.be_away(days)
            await trial.lead()
        case "leader", has_leader:
            model.has_leader = has_leader
            await (trial.lead() if has_leader else trial.stop_leader())


async def play(steps: Sequence[Step]) -> None:
    model = Model()
    async with a_trial() as trial:
        for number, step in enumerate([("create", None), *steps, ("leader", True), ("wait", 14), ("wait", 30)]):
            await take(step, f"object-{number}", trial, model)
            if model.has_leader:
                model.settle()
            dates = {name: date or inf for name, date in (await trial.dates()).items()}
            assert not model.shoots.keys() - dates.keys(), "deleted early"
            assert not dates.keys() - model.shoots.keys(), "kept too long"
            assert dates == {name: shoot.date for name, shoot in model.shoots.items()}


# With so few values, a date often falls exactly on the end of a lifetime.
DAYS = st.sampled_from([None, 7, 14, 21, 28, 42])
QUOTAS = st.sampled_from(["each", "total"])
STEPS = st.one_of(
    st.tuples(st.just("create"), DAYS),
    st.tuples(st.just("date"), st.integers(0, 5), DAYS),
    st.tuples(st.just("date"), st.integers(0, 5), st.none()),
    st.tuples(st.just("lifetime"), QUOTAS, DAYS),
    st.tuples(st.just("bind"), st.sets(QUOTAS)),
    st.tuples(st.just("grant"), st.sampled_from([7, 14])),
    st.just(("revoke",)),
    st.tuples(st.just("wait"), st.sampled_from([1, 6, 7, 13])),
    st.tuples(st.just("outage"), st.sampled_from([1, 8, 15])),
    st.tuples(st.just("leader"), st.booleans()),
)


@settings(phases=[Phase.explicit, Phase.reuse, Phase.generate])  # Shrinking would take minutes.
@given(st.lists(STEPS, min_size=15, max_size=40))
@example([("leader", False), ("grant", 7), ("wait", 15)])
@example([("create", 28), ("lifetime", "each", 7), ("lifetime", "each", None)])
@example([("date", 0, 7), ("date", 0, None), ("grant", 7), ("create", 28), ("date", 1, None), ("lifetime", "each", 42)])
@example([("outage", 15), ("grant", 7), ("outage", 8), ("outage", 1)])
@example([("wait", 7), ("date", 0, 7), ("outage", 8), ("date", 0, 7)])
def test_no_shoot_is_deleted_early_or_kept_too_long(steps: Sequence[Step]) -> None:
    asyncio.run(play(steps))
