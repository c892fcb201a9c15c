"""Thirty teams in three departments, which share the institute's cluster.

Each team has one namespace, a quota in the namespace `teams`, and one Deployment that has been running for 70 days. The
pods are small and have no GPUs, so they do not change who uses the most in the institute.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal

from quotaapi.cli.demo import story_requests
from quotaapi.cli.demo.story_requests import StoryRequest
from tests.helpers.kubernetes.cluster import Object
from tests.helpers.objects.builders import a_claim, a_core, a_quota

QUOTA_NAMESPACE = "teams"
AGE = timedelta(days=70)
TEAMS = {f"team-{number:02}": ("data", "sales", "web")[number % 3] for number in range(1, 31)}
"""The department of each team."""
BUDGET_LASTS = {"team-28": timedelta(days=9), "team-11": timedelta(days=3)}
"""These teams have credits that never renew, so they run out on whatever day of the month a test runs."""
WARNED_TEAM = "team-17"
"""This team's quota only warns. A Job exceeded it yesterday, and another one three days ago."""


@dataclass(frozen=True, slots=True)
class Departments:
    """The teams at the time `now`. One pod of each team is pending, and the others are running."""

    now: datetime
    pods_per_team: int

    def hourly_cost(self, team: str) -> Decimal:
        return _pod_cost(team) * (self.pods_per_team - 1)

    def namespaces(self) -> Iterator[Object]:
        yield a_core("Namespace", QUOTA_NAMESPACE)
        for team, department in TEAMS.items():
            namespace = a_core("Namespace", team)
            namespace["metadata"]["labels"] = {"team": team, "department": department}
            yield namespace

    def history(self) -> Iterator[StoryRequest]:
        start = self.now - AGE
        for team in TEAMS:
            yield story_requests.create(start, "admin", self._quota(team))
            for number in range(self.pods_per_team):
                pod = _pod(team, f"worker-{number}", "Deployment/worker", "100m")
                yield story_requests.create(start, "admin", pod)
                if number:
                    yield story_requests.set_running(start, pod, pod["spec"]["metrics"])
        for days, name in ((1, "backfill"), (3, "migrate")):
            moment = self.now - timedelta(days=days)
            pod = _pod(WARNED_TEAM, name, f"Job/{name}", "64")
            yield from story_requests.lifetime(moment, moment, "admin", pod)

    def _quota(self, team: str) -> Object:
        quota = a_quota(
            name=team,
            namespace=QUOTA_NAMESPACE,
            scope="shared",
            metrics={"requests.cpu": "16", "cost": "100"},
            selects={"team": team},
        )
        if team in BUDGET_LASTS:
            period = "Once"
            hours = (AGE + BUDGET_LASTS[team]) // timedelta(hours=1)
        else:
            period = "Month"
            hours = 2000
        amount = str(self.hourly_cost(team) * hours)
        quota["spec"]["budget"] = {"metrics": {"cost": amount}, "period": period}
        quota["spec"]["action"] = "Warn" if team == WARNED_TEAM else "Deny"
        return quota


def _pod_cost(team: str) -> Decimal:
    return Decimal(team.removeprefix("team-")) / 100


def _pod(team: str, name: str, workload: str, cpus: str) -> Object:
    """Returns the claim that a meter would keep for a pod."""
    reference = {"cluster": "east", "resource": "pods", "name": name, "workload": workload}
    metrics = {"pods": "1", "requests.cpu": cpus, "cost": str(_pod_cost(team))}
    return a_claim(name, metrics, namespace=team, binding=None, objectRef=reference)
