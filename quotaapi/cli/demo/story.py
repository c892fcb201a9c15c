"""The made-up history of a company with thirty teams, as a list of API requests.

All times are relative to the present, so the story ends in the same state on any date. That takes some care
with monthly budgets, which reset on the first of each month. One team must always have spent its budget, so
it gets a budget that never renews. Another team must always be about to run out, so its budget is calculated
from the current date.
"""

import math
from collections import Counter
from collections.abc import Iterator
from datetime import datetime, timedelta
from importlib.resources import files
from itertools import chain
from typing import Final

from admission.meter_pricing.gpu_slices import GPU
from admission.meter_pricing.price_list import MeterPrices
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.metering.meter import METERED_LABEL
from apis.meta.encoding import codec
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from quotaapi.cli.demo import company, story_requests, trial
from quotaapi.cli.demo.company import ADMINISTRATOR, DEPARTMENTS, Team
from quotaapi.cli.demo.pods import Pods
from quotaapi.cli.demo.story_requests import StoryRequest
from quotaapi.kube.keys import Key
from quotaapi.meter.api_resources import ApiResource

DAYS: Final = 63
"""The length of the history in days. It covers all of last month, even on the 31st."""

_METERED: Final = {METERED_LABEL: "true"}
_CLUSTERS: Final = (company.HUB, company.MEMBER)
_DATABASES: Final = ApiResource("postgresql.cnpg.io", "v1", "clusters")


def story(now: datetime) -> list[StoryRequest]:
    """Returns all API requests of the demo's history up to `now`, in chronological order."""
    catalog = codec.decode_yaml((files(__package__) / "catalog.yaml").read_bytes()).value
    start = _ago(now, DAYS)
    pods = Pods(now, next(MeterPrices(obj["spec"]) for obj in catalog if "prices" in obj["spec"]))
    clusters = map(story_requests.metered_cluster, _CLUSTERS)
    parts = chain(
        (story_requests.create(start, ADMINISTRATOR, obj) for obj in (*clusters, *catalog)),
        (story_requests.create(start, _admin_of(team), _quota(team)) for team in company.TEAMS if team.cpus),
        *map(pods.of_workload, company.WORKLOADS),
        *map(pods.of_batch_job, company.BATCH_JOBS),
        *map(pods.of_refused, company.REFUSED),
        _databases(now),
        _requests(now),
        trial.trial_story(now),
        [_tight_budget(now, pods), _correction(now)],
    )
    past = sorted(parts, key=lambda request: request.at)
    return [*past, *_reports(now, past)]


def namespaces() -> list[Object]:
    """Returns the demo's Namespace objects, from which the stand-alone server learns their labels."""
    labels: dict[str, dict[str, str]] = {"finance": {}, trial.SPONSOR: {}}
    of_sales = {"department": "sales", "cost-center": DEPARTMENTS["sales"].cost_center}
    labels |= dict.fromkeys(trial.PROJECTS, of_sales | _METERED)
    for team in company.TEAMS:
        department = DEPARTMENTS[team.department]
        if team.cpus:
            labels[department.namespace] = {}
        billing = {"department": team.department, "team": team.name, "cost-center": department.cost_center}
        labels |= dict.fromkeys(team.namespaces or (team.name,), billing | _METERED)
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": values}}
        for name, values in labels.items()
    ]


def _ago(now: datetime, days: float) -> datetime:
    return now - timedelta(days=days)


def _admin_of(team: Team) -> str:
    return DEPARTMENTS[team.department].admin


def _quota(team: Team) -> Object:
    """Returns a team's quota, which is a child of its department's quota."""
    limits = {"requests.cpu": str(team.cpus), "requests.memory": f"{4 * team.cpus}Gi"}
    limits |= {GPU: str(team.gpus)} if team.gpus else {}
    spec: Object = {
        "parentRef": {"namespace": "finance", "name": team.department},
        "scope": "shared",
        "namespaceSelector": {"matchLabels": {"team": team.name}},
        "contact": f"{_admin_of(team)}@example.com",
        "metrics": limits | company.SPECIAL_LIMITS.get(team.name, {}),
    }
    if team.budget:
        spec["budget"] = {"metrics": {COST: str(team.budget)}}
    spec |= company.SPECIAL_TERMS.get(team.name, {})
    # Each department has its own naming convention.
    name = f"team-{team.name}" if team.department == "engineering" else team.name
    metadata = {"namespace": DEPARTMENTS[team.department].namespace, "name": name}
    return {"kind": "Quota", "metadata": metadata, "spec": spec}


def _tight_budget(now: datetime, pods: Pods) -> StoryRequest:
    """Returns the API request that sets the `language` team's budget.

    The amount is chosen so that the budget runs out halfway between now and the end of the month.
    """
    team = next(team for team in company.TEAMS if team.name == "language")
    workloads = (load for load in company.WORKLOADS if load.namespace in team.namespaces)
    first = now.replace(day=1, hour=0, minute=0, second=0)
    end = (first + timedelta(days=31)).replace(day=1)
    cost = pods.cost_between(workloads, first, now + (end - now) / 2)
    budget = {"metrics": {COST: str(100 * math.ceil(cost / 100))}}
    return story_requests.patch(now, _admin_of(team), _quota(team), {"spec": {"budget": budget}})


def _databases(now: datetime) -> Iterator[StoryRequest]:
    for database in company.DATABASES:
        metrics = {
            "postgresql.cnpg.io/instances": str(database.instances),
            "postgresql.cnpg.io/storage": f"{database.instances * database.gibibytes}Gi",
        }
        claim = story_requests.metered(_DATABASES, Key(database.namespace, database.name), metrics)
        yield from story_requests.run(_ago(now, database.age), None, claim)


def _requests(now: datetime) -> Iterator[StoryRequest]:
    reason = "A distillation run for the paper that is due this month."
    terms = {"metrics": {GPU: "12"}, "expirationTime": format_rfc3339(_ago(now, -3))}
    grant = story_requests.request("language-training", "paper", "research/language", reason, **terms)
    yield story_requests.create(_ago(now, 5), "chiara", grant)
    yield story_requests.decide(_ago(now, 4.8), "rahul", grant, "Grant", "Good luck with the paper.")

    reason = "We would like to keep a second copy of the index warm."
    terms = {"metrics": {"requests.cpu": "48"}}
    denied = story_requests.request("search", "second-index", "platform/team-search", reason, **terms)
    yield story_requests.create(_ago(now, 8), "sam", denied)
    yield story_requests.decide(_ago(now, 7.5), "petra", denied, "Deny", "Not before the next quarter.")

    reason = "Training the new dialect model takes a week on four more GPUs."
    gpus = story_requests.request("speech", "more-gpus", "research/speech", reason, metrics={GPU: "4"})
    yield story_requests.create(_ago(now, 1.2), "yuki", gpus)

    reason = "Our credit ran out in the middle of the course."
    budget = {"metrics": {COST: "500"}}
    credit = story_requests.request("summer-school", "credit", "research/students", reason, budget=budget)
    yield story_requests.create(_ago(now, 0.8), "kofi", credit)


def _correction(now: datetime) -> StoryRequest:
    """Returns the API request that gives a team a credit for yesterday's outage. It appears on today's bill."""
    reason = "A failed GPU node kept the assistant's pods idle for six hours."
    day = _ago(now, 1).date()
    credit = story_requests.correction("gpu-outage", "language-serving", day, {COST: "-60"}, reason)
    return story_requests.create(now, ADMINISTRATOR, credit)


def _reports(now: datetime, past: list[StoryRequest]) -> Iterator[StoryRequest]:
    """Yields the API requests that mark the Meters as ready.

    Each request also reports how many objects its Meter counts. That is the number of the Meter's claims that
    still exist after the requests in `past`.
    """
    claims = (request.body for request in past if request.body and "finalizers" in request.body.get("metadata", ()))
    references = (claim["spec"]["objectRef"] for claim in claims)
    counts = Counter((reference["cluster"], reference["resource"]) for reference in references)
    since = now - timedelta(hours=1)
    for cluster in _CLUSTERS:
        objects = {"pods": counts[cluster, "pods"], "clusters.postgresql.cnpg.io": counts[cluster, "clusters"]}
        yield story_requests.report(now, since, cluster, objects)
