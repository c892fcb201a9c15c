"""Predicted ends, the dates on which budgets run out, and forecasts equal those of a model which is what happens.

The model shares no code with the server. It adds up each cluster's spending from the start of the program, and searches
for the moment at which a budget is spent. Its times are in Unix milliseconds, and its amounts in units times those.
"""

from bisect import bisect_left
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from fractions import Fraction
from itertools import pairwise
from random import Random

import pytest

from apis.garden.v1beta1.gardener.shoot import CHOSEN_EXPIRATION, EXPIRATION
from apis.garden.v1beta1.register import APPLIED_QUOTA
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.request.list_options import list_query
from quotaapi.quotaserver.prediction import survey
from tests.helpers.in_process.trial import Trial, a_trial
from tests.helpers.objects.builders import a_binding, a_priced_profile, a_quota, a_request, a_shoot, a_worker

SECOND = 1000
HOUR = 3600 * SECOND
GRACE = 24 * HOUR
NEVER = 10**15
HORIZON_DAYS = 200
"""The server follows a weekly budget for a little longer than this."""

ACCOUNTS = ("aws", "gcp")
HOURLY = {"small": {"cost": 1}, "gpu": {"cost": 3, "gpu": 1}}
STARTS = ("2026-03-03", "2026-03-20", "2026-03-30", "2026-12-27", "2027-01-31", "2028-02-14")


def millis(time: datetime) -> int:
    return round(time.timestamp() * SECOND)


def moment(time: int) -> datetime:
    return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=time)


def text(time: int) -> str:
    return f"{moment(time):%FT%TZ}"


@dataclass
class Cluster:
    project: str
    name: str
    account: str
    machine: str
    machines: int
    expires: int
    end: int = NEVER

    def spent(self, metric: str, since: int, until: int) -> int:
        return self.machines * HOURLY[self.machine].get(metric, 0) * max(min(until, self.end) - since, 0)


@dataclass
class Grant:
    project: str
    metric: str
    hours: int
    end: int


@dataclass
class Quota:
    """An account's total or share, or without an account, a quota that selects the projects of a department."""

    name: str
    scope: str
    account: str
    period: str
    hours: dict[str, int]
    grants: list[Grant] = field(default_factory=list)
    when_spent: str = "Expire"

    def renews_on(self, day: datetime) -> bool:
        first = day.day == 1
        rules = {"Week": day.weekday() == 0, "Month": first, "Quarter": first and day.month % 3 == 1, "Once": False}
        return rules[self.period]


@dataclass
class Budget:
    """One metric of a quota, for the clusters and grants that count together."""

    quota: Quota
    metric: str
    projects: list[str]
    clusters: list[Cluster]
    grants: list[Grant]

    def is_spent(self, since: int, time: int) -> bool:
        hours = self.quota.hours[self.metric] + sum(grant.hours for grant in self.grants if grant.end > time)
        return sum(cluster.spent(self.metric, since, time) for cluster in self.clusters) >= hours * HOUR

    def runs_out(self, renewals: list[int], now: int) -> int | None:
        """Returns the first moment from `now` on at which the budget is spent, unless it renews before that."""
        since, until = next((since, until) for since, until in pairwise(renewals) if now < until)
        times = range(now, until)
        index = bisect_left(times, True, key=lambda time: self.is_spent(since, time))
        return times[index] if index < len(times) else None

    def spent_at(self, renewals: list[int]) -> int:
        """Returns the first moment at which the budget is spent, and doesn't renew within the grace period."""
        for since, until in pairwise(renewals):
            times = range(since, until - GRACE)
            if (index := bisect_left(times, True, key=lambda time, since=since: self.is_spent(since, time))) < len(
                times
            ):
                return times[index]
        return NEVER


class Program:
    """A random trial program, in which everything starts at the same moment."""

    def __init__(self, seed: int) -> None:
        random = Random(seed)
        self.start = millis(datetime.fromisoformat(f"{random.choice(STARTS)}T00:00Z")) + random.randrange(24) * HOUR
        self.projects = [f"project-{number}" for number in range(random.randint(1, 4))]
        self.department = random.sample(self.projects, random.randint(1, len(self.projects)))
        self.clusters = [
            Cluster(
                project,
                f"cluster-{number}",
                random.choice(ACCOUNTS),
                random.choice(("small", "small", "gpu")),
                random.randint(1, 3),
                self.some_end(random),
            )
            for project in self.projects
            for number in range(random.randint(1, 4))
        ]
        self.quotas = [self.a_quota(random, "department", random.choice(("shared", "project")), "")]
        for account in ACCOUNTS:
            self.quotas.append(self.a_quota(random, f"{account}-total", "secret", account))
            self.quotas.append(self.a_quota(random, f"{account}-share", "project", account))
        for quota in self.quotas:
            quota.when_spent = random.choice(("Expire", "Expire", "Expire", "Deny"))
        self.events = self.play()

    def some_end(self, random: Random) -> int:
        return random.choice((NEVER, *(self.start + random.randint(1, most) * HOUR for most in (100, 1200))))

    def a_quota(self, random: Random, name: str, scope: str, account: str) -> Quota:
        most = 1000 if scope == "project" else 2500
        metrics = random.choice(((), ("cost",), ("cost",), ("cost",), ("gpu",), ("cost", "gpu")))
        hours = {metric: random.randint(20, most // (3 if metric == "gpu" else 1)) for metric in metrics}
        quota = Quota(name, scope, account, random.choice(("Week", "Month", "Month", "Quarter", "Once")), hours)
        for _ in range(random.randint(0, 3) if metrics and scope != "secret" else 0):
            project = random.choice(self.projects if account else self.department)
            quota.grants.append(Grant(project, random.choice(metrics), random.randint(1, 500), self.some_end(random)))
        return quota

    def groups(self, quota: Quota) -> list[list[str]]:
        """Returns the projects that spend each of a quota's budgets together."""
        projects = self.projects if quota.account else self.department
        return [[project] for project in projects] if quota.scope == "project" else [projects]

    def budgets(self) -> Iterator[Budget]:
        for quota in self.quotas:
            for group in self.groups(quota):
                for metric in quota.hours:
                    clusters = [
                        cluster
                        for cluster in self.clusters
                        if cluster.project in group
                        and quota.account in ("", cluster.account)
                        and metric in HOURLY[cluster.machine]
                    ]
                    grants = [grant for grant in quota.grants if grant.project in group and grant.metric == metric]
                    yield Budget(quota, metric, group, clusters, grants)

    def renewals(self, quota: Quota) -> list[int]:
        """Returns the start of the program, and of each of a quota's later periods."""
        midnight = moment(self.start).replace(hour=0)
        days = (midnight + timedelta(number) for number in range(1, 2 * HORIZON_DAYS))
        return [self.start, *(millis(day) for day in days if quota.renews_on(day)), NEVER]

    def play(self) -> set[int]:
        """Sets each cluster's end. Returns the times at which a budget is spent or renews, or something ends."""
        for cluster in self.clusters:
            cluster.end = cluster.expires
        horizon = self.start + HORIZON_DAYS * 24 * HOUR
        renewals = {quota.name: self.renewals(quota) for quota in self.quotas}
        events = {time for times in renewals.values() for time in times}
        waiting = [budget for budget in self.budgets() if budget.quota.when_spent == "Expire"]
        while waiting:
            # A deletion can only postpone the other budgets, so the earliest one is certain.
            times = [budget.spent_at(renewals[budget.quota.name]) for budget in waiting]
            if (spent := min(times)) > horizon:
                break
            events.add(spent)
            for cluster in waiting.pop(times.index(spent)).clusters:
                cluster.end = min(cluster.end, (spent + GRACE) // SECOND * SECOND)
        events.update(cluster.end for cluster in self.clusters)
        events.update(grant.end for quota in self.quotas for grant in quota.grants)
        return {time for time in events if self.start < time < horizon}

    def month_end(self, time: int) -> int:
        return millis(
            (moment(time).replace(day=28) + timedelta(4)).replace(day=1, hour=0, minute=0, second=0, microsecond=0)
        )

    def month_cost(self, time: int, *, project: str = "", account: str = "") -> Fraction:
        """Returns the cost of the month that contains a time."""
        since = max(self.start, millis(datetime(moment(time).year, moment(time).month, 1, tzinfo=UTC)))
        chosen = (c for c in self.clusters if project in ("", c.project) and account in ("", c.account))
        return Fraction(sum(cluster.spent("cost", since, self.month_end(time)) for cluster in chosen), HOUR)


def a_manifest(cluster: Cluster) -> Object:
    workers = [a_worker(machine=cluster.machine, maximum=cluster.machines)]
    shoot = a_shoot(cluster.name, namespace=cluster.project, binding=cluster.account, workers=workers)
    if cluster.expires != NEVER:
        shoot["metadata"]["annotations"] = dict.fromkeys((EXPIRATION, CHOSEN_EXPIRATION), text(cluster.expires))
    return shoot


@asynccontextmanager
async def started(program: Program) -> AsyncIterator[Trial]:
    async with a_trial() as trial:
        world = trial.world
        world.now = moment(program.start)
        await world.delete("cloudprofiles", "", "aws")
        await world.have(a_priced_profile(small="1", gpu="3", gp2="0"))
        for quota in program.quotas:
            selects = None if quota.account else {"department": "yes"}
            manifest = a_quota(name=quota.name, scope=quota.scope, metrics={"cpu": "1000"}, selects=selects)
            if hours := {metric: str(amount) for metric, amount in quota.hours.items()}:
                manifest["spec"]["budget"] = {"metrics": hours, "period": quota.period, "whenSpent": quota.when_spent}
            await world.have(manifest)
        for project in program.projects:
            await world.create_namespace(project, "", department="yes" if project in program.department else "no")
            for account in ACCOUNTS:
                quotas = (f"{account}-total", f"{account}-share")
                await world.have(a_binding(name=account, namespace=project, quotas=quotas, secret=account))
        await trial.wait(0)
        await world.have(*map(a_manifest, program.clusters))
        for quota in program.quotas:
            for number, grant in enumerate(quota.grants):
                terms = {
                    "budget": {grant.metric: str(grant.hours)},
                    "until": text(grant.end) if grant.end != NEVER else None,
                }
                await trial.approve(
                    a_request(name=f"{quota.name}-{number}", namespace=grant.project, quota=quota.name, **terms)
                )
        yield trial


async def check_ends(trial: Trial, program: Program) -> None:
    """Checks which clusters exist, and when each project's own report says that they end."""
    horizon = text(program.start + HORIZON_DAYS * 24 * HOUR)
    for project in program.projects:
        usage = await trial.report(trial.world.usage("groupBy=object", within=project))
        ends = {row["object"]["metadata"]["name"]: row["object"].get("end", {"time": horizon}) for row in usage["rows"]}
        assert {name: min(end["time"], horizon) for name, end in ends.items()} == {
            cluster.name: horizon if cluster.end == NEVER else min(text(cluster.end), horizon)
            for cluster in program.clusters
            if cluster.project == project and cluster.end > millis(trial.world.now)
        }


async def check_budgets(trial: Trial, program: Program) -> None:
    """Checks which budgets have a prediction in each project's AppliedQuotas, and when those run out."""
    now = millis(trial.world.now)
    listing = trial.world.registry.served["appliedquotas"].list("", list_query(APPLIED_QUOTA, ""))
    found = {
        (applied["metadata"]["namespace"], applied["spec"]["quotaRef"]["name"], metric): {
            # A spent total has the time of the survey.
            field: max(time, text(now))
            for field, time in entry["prediction"].items()
        }
        for applied in (record.object() for record in (await trial.report(listing)).records)
        for metric, entry in applied["status"].get("budget", {}).get("metrics", {}).items()
        if "prediction" in entry
    }
    expected = {}
    for budget in program.budgets():
        quota = budget.quota
        running = (cluster for cluster in program.clusters if cluster.end > now)
        has_clusters = any(c.project in budget.projects and quota.account in ("", c.account) for c in running)
        if has_clusters and (quota.scope == "project" or quota.when_spent == "Expire"):
            time = budget.runs_out(program.renewals(quota), now)
            prediction = {"exhaustionTime": text(time)} if time else {}
            expected |= {(project, quota.name, budget.metric): prediction for project in budget.projects}
    assert found == expected


async def check_forecasts(trial: Trial, program: Program) -> None:
    now = trial.world.now
    scopes = [({}, {})]
    scopes += (({"within": project}, {"project": project}) for project in program.projects)
    scopes += (({"quota": f"garden-trial/{account}-total"}, {"account": account}) for account in ACCOUNTS)
    for scope, chosen in scopes:
        bill = await trial.report(trial.world.bill(f"from={now:%Y-%m}-01", **scope))
        assert is_to_the_cent(bill["forecast"]["cost"], program.month_cost(millis(now), **chosen)), scope


def is_to_the_cent(shown: str, exact: Fraction) -> bool:
    """Allows for the billionths that each day's spending is rounded by."""
    return abs(Fraction(shown) - exact) <= Fraction("0.005001")


MORE_SEEDS = [pytest.param(seed, marks=pytest.mark.exhaustive) for seed in range(40, 400)]


@pytest.mark.parametrize("seed", [*range(40), *MORE_SEEDS])
async def test_the_prediction_equals_the_model(seed: int) -> None:
    program = Program(seed)
    async with started(program) as trial:
        await check_ends(trial, program)
        await check_budgets(trial, program)
        await check_forecasts(trial, program)


@pytest.mark.parametrize("seed", [*range(10), *MORE_SEEDS[:100]])
async def test_the_model_is_what_happens(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(survey, "FEW_OBJECTS", 0)  # As in a large program, the reports then share a survey.
    program = Program(seed)
    month_end = program.month_end(program.start)
    last = max((month_end, *(cluster.end for cluster in program.clusters if cluster.end != NEVER)))
    async with started(program) as trial:
        for event in sorted(time for time in {month_end, *program.events} if time <= last):
            for time in (event - 1, event):
                trial.world.now = moment(time)
                await check_ends(trial, program)
            await check_budgets(trial, program)
            await check_forecasts(trial, program)

        first_month = f"from={moment(program.start):%Y-%m}-01&to={moment(month_end - 1):%F}"
        bill = await trial.report(trial.world.bill(first_month))

    assert is_to_the_cent(bill["total"]["spent"]["cost"], program.month_cost(program.start))
