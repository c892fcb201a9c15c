"""The made-up history of three sponsors and twelve projects, as a list of writes.

Times are relative to the present, so the story ends in the same state on any date. For that reason the budget that is
nearly spent and the one that is spent are credits that never renew: a monthly one would be fresh on the first.
"""

from collections import Counter
from collections.abc import Iterator
from datetime import datetime, timedelta
from functools import partial
from importlib.resources import files
from itertools import chain
from typing import Final

from apis.meta.encoding import codec
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from quotaapi.cli.demo import writes
from quotaapi.cli.demo.projects import CLUSTERS, NODES, PROJECTS, SPONSORS, TEAMS, Cluster
from quotaapi.cli.demo.writes import METER_USER, METERED_CLUSTER, StoryRequest
from quotaapi.kube.keys import Key
from quotaapi.meter.keys import ApiResource

DAYS: Final = 63
"""The length of the history. It includes all of last month, even on the 31st."""

_TRIAL_LIFETIME: Final = timedelta(days=14)
_MONDAY, _FRIDAY = 0, 4
_PODS: Final = ApiResource("", "v1", "pods")
_DATABASES: Final = ApiResource("postgresql.cnpg.io", "v1", "clusters")


def story(now: datetime) -> list[StoryRequest]:
    """Returns all writes up to `now`, in their order."""
    clusters = (_cluster(now, name, each) for name, rows in CLUSTERS.items() for each in rows)
    parts = chain(_setup(now), *clusters, _requests(now), _services(now), _jobs(now), _nodes(now))
    past = sorted((write for write in parts if write.at <= now), key=lambda write: write.at)
    return [*past, *_reports(now, past)]


def namespaces() -> list[Object]:
    """Returns the Namespaces, from which a stand-alone server learns their labels."""
    labels: dict[str, dict[str, str]] = {name: {} for name in (*SPONSORS, *PROJECTS)}
    for name, team in TEAMS.items():
        labels[name] = {"team": team, "quota.garden.sapcloud.io/metered": "true"}
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": each}}
        for name, each in labels.items()
    ]


def _ago(now: datetime, days: float) -> datetime:
    return now - timedelta(days=days)


def _midnights(now: datetime) -> Iterator[datetime]:
    """Yields the beginning of each day after the first of the history."""
    today = now.replace(hour=0, minute=0, second=0, microsecond=0)
    return (_ago(today, days) for days in reversed(range(DAYS)))


def _setup(now: datetime) -> Iterator[StoryRequest]:
    start = _ago(now, DAYS)
    for obj in codec.decode_yaml((files(__package__) / "catalog.yaml").read_bytes()).value:
        sponsor = SPONSORS[obj["metadata"].get("namespace", "platform")]
        yield writes.create(start, sponsor, obj)
    for name, project in PROJECTS.items():
        binding = writes.binding(name, project.sponsor, *project.quotas)
        yield writes.create(start, SPONSORS[project.sponsor], binding)


def _cluster(now: datetime, project: str, cluster: Cluster) -> Iterator[StoryRequest]:
    members = PROJECTS[project].members
    owner = members[len(cluster.name) % len(members)]
    sized = partial(writes.shoot, project, cluster.name, cluster.machine_type)
    start = _ago(now, cluster.age)
    end = start + timedelta(days=cluster.days) if cluster.days else None
    if PROJECTS[project].sponsor == "trials":
        end = start + _TRIAL_LIFETIME
    yield from writes.lifetime(start, end, owner, sized(cluster.machines))
    for day in _midnights(now) if cluster.on_weekends else ():
        if day > start and day.weekday() == _FRIDAY:
            yield writes.resize(day.replace(hour=18), owner, sized(cluster.on_weekends))
        elif day > start and day.weekday() == _MONDAY:
            yield writes.resize(day.replace(hour=6), owner, sized(cluster.machines))


def _requests(now: datetime) -> Iterator[StoryRequest]:
    reason = "Variant calling for the paper that is due this month."
    until = format_rfc3339(_ago(now, -3))
    grant = writes.request(
        "genomics", "paper-deadline", "research/lab", reason, metrics={"gpu": "2"}, until=until
    )
    yield writes.create(_ago(now, 5), "mei", grant)
    yield writes.decide(_ago(now, 4.8), "rahul", grant, "Grant", "Good luck with the paper.")

    reason = "We would like to try our model on a GPU."
    denied = writes.request("kestrel", "one-gpu", "trials/trial", reason, metrics={"gpu": "1"})
    yield writes.create(_ago(now, 8), "kofi", denied)
    yield writes.decide(_ago(now, 7.5), "sofia", denied, "Deny", "Trials have no GPUs, sorry.")

    # The pool has one GPU left, and three on weekends.
    reason = "Training the new grasping model takes a week on two GPUs."
    gpus = writes.request("robotics", "more-gpus", "research/lab", reason, metrics={"gpu": "4"})
    yield writes.create(_ago(now, 1.2), "yuki", gpus)

    reason = "Our credit ran out in the middle of the evaluation."
    budget = {"metrics": {"cost": "200"}}
    credit = writes.request("bluebird", "more-credit", "trials/trial", reason, budget=budget)
    yield writes.create(_ago(now, 0.8), "bruno", credit)

    reason = "A load test of the new index."
    cpus = writes.request("search", "load-test", "platform/product", reason, metrics={"cpu": "64"})
    yield writes.create(_ago(now, 0.1), "sam", cpus)


def _pod(namespace: str, name: str, cpus: int, gpus: int = 0) -> Object:
    metrics = {"pods": "1", "requests.cpu": str(cpus), "requests.memory": f"{4 * cpus}Gi"}
    if gpus:
        metrics["requests.nvidia.com/gpu"] = str(gpus)
    return writes.metered(_PODS, Key(namespace, name), metrics)


def _database(namespace: str, name: str, instances: int, gibibytes: int) -> Object:
    metrics = {
        "postgresql.cnpg.io/instances": str(instances),
        "postgresql.cnpg.io/storage": f"{instances * gibibytes}Gi",
    }
    return writes.metered(_DATABASES, Key(namespace, name), metrics)


def _services(now: datetime) -> Iterator[StoryRequest]:
    """Yields the teams' pods and databases that still exist."""
    for age, claim in (
        *((DAYS, _pod("shop-prod", f"storefront-{index}", 4)) for index in range(3)),
        *((24, _pod("shop-prod", f"checkout-{index}", 2)) for index in range(3)),
        (DAYS, _database("shop-prod", "orders", 3, 150)),
        (17, _database("shop-prod", "catalog", 2, 50)),
        (DAYS, _pod("shop-ci", "runner", 2)),
        (38, _database("shop-ci", "test-data", 1, 20)),
        (DAYS, _pod("ml-training", "inference", 4, gpus=1)),
        (11, _pod("ml-training", "notebook-noor", 4, gpus=1)),
    ):
        yield from writes.run(_ago(now, age), None, METER_USER, writes.protected(claim))


def _jobs(now: datetime) -> Iterator[StoryRequest]:
    """Yields the builds and training runs of each working day."""
    for day in _midnights(now):
        if day.weekday() > _FRIDAY:
            continue
        # Varies from day to day, without a weekly pattern.
        load = day.toordinal() ** 2 % 11 % 4
        for hours, claim in (
            (9 + load, _pod("shop-ci", f"build-{day:%m%d}", 16 + 4 * load)),
            (14 - load, _pod("ml-training", f"train-{day:%m%d}", 32, gpus=3 + load)),
        ):
            start, end = day.replace(hour=7), day.replace(hour=7 + hours)
            kept = claim if end <= now else writes.protected(claim)
            yield from writes.run(start, end, METER_USER, kept)


def _nodes(now: datetime) -> Iterator[StoryRequest]:
    for (project, cluster), (count, capacity) in NODES.items():
        for index in range(count):
            claim = writes.node(project, cluster, f"workers-{index}", capacity)
            yield from writes.run(_ago(now, 20), None, METER_USER, claim)


def _reports(now: datetime, past: list[StoryRequest]) -> Iterator[StoryRequest]:
    """Yields the status of each Meter, with the number of claims that `past` leaves."""
    claims = (
        each.body for each in past if each.body and "finalizers" in each.body.get("metadata", ())
    )
    counts = Counter(claim["spec"]["objectRef"]["resource"] for claim in claims)
    yield writes.report(now, "pods", {METERED_CLUSTER: counts["pods"]})
    yield writes.report(now, "clusters.postgresql.cnpg.io", {METERED_CLUSTER: counts["clusters"]})
    yield writes.report(now, "nodes", {"-".join(key): count for key, (count, _) in NODES.items()})
    fault = "the meter may not list services: give its service account that right"
    yield writes.report(now, "services", {METERED_CLUSTER: 0}, fault)
