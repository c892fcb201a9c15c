"""The made-up history of a company with three departments, as a list of writes.

Times are relative to the present, so the story ends in the same state on any date. For that reason the budget that is
nearly spent and the one that is spent are credits that never renew: a monthly one would be fresh on the first.
"""

from collections import Counter
from collections.abc import Iterator
from datetime import datetime, timedelta
from importlib.resources import files
from itertools import chain
from typing import Final
from zlib import crc32

from admission.meter_pricing.price_list import MeterPrices, cost_of
from admission.quota.usage import decode, encode
from apis.garden.v1beta1.metric_names import COST
from apis.meta.encoding import codec
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from quotaapi.cli.demo import company, writes
from quotaapi.cli.demo.company import HEADS, Workload
from quotaapi.cli.demo.writes import StoryRequest
from quotaapi.kube.keys import Key
from quotaapi.meter.keys import ApiResource

DAYS: Final = 63
"""The length of the history. It includes all of last month, even on the 31st."""

_TRIAL_LIFETIME: Final = timedelta(days=14)
_FRIDAY: Final = 4
_GPU: Final = "requests.nvidia.com/gpu"
_METERED: Final = {"quota.garden.sapcloud.io/metered": "true"}
_PODS: Final = ApiResource("", "v1", "pods")
_DATABASES: Final = ApiResource("postgresql.cnpg.io", "v1", "clusters")


def story(now: datetime) -> list[StoryRequest]:
    """Returns all writes up to `now`, in their order."""
    catalog = codec.decode_yaml((files(__package__) / "catalog.yaml").read_bytes()).value
    start = _ago(now, DAYS)
    setup = (
        writes.create(start, HEADS[obj["metadata"].get("namespace", "platform")], obj)
        for obj in catalog
    )
    prices = next(MeterPrices(obj["spec"]) for obj in catalog if "prices" in obj["spec"])
    pods = (_pods(now, each, prices) for each in (*company.WORKLOADS, *_daily_jobs(now)))
    parts = chain(setup, *pods, _databases(now), _trials(now), _requests(now), [_correction(now)])
    past = sorted((write for write in parts if write.at <= now), key=lambda write: write.at)
    return [*past, *_reports(now, past)]


def namespaces() -> list[Object]:
    """Returns the Namespaces, from which a stand-alone server learns their labels."""
    labels: dict[str, dict[str, str]] = {name: {} for name in HEADS}
    for name in company.CUSTOMERS:
        labels[name] = _billing_labels("sales", "trials")
    for name, (department, team) in company.TEAMS.items():
        labels[name] = _billing_labels(department, team) | _METERED
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": each}}
        for name, each in labels.items()
    ]


def _billing_labels(department: str, team: str) -> dict[str, str]:
    return {"department": department, "team": team, "cost-center": company.COST_CENTERS[department]}


def _ago(now: datetime, days: float) -> datetime:
    return now - timedelta(days=days)


def _daily_jobs(now: datetime) -> Iterator[Workload]:
    """Yields the builds and evaluations that started at 7:00 on each earlier working day. All have ended."""
    for days in range(1, DAYS - 1):
        start = _ago(now, days).replace(hour=7, minute=0, second=0)
        if start.weekday() > _FRIDAY:
            continue
        age = (now - start) / timedelta(days=1)
        # Varies from day to day, without a weekly pattern.
        load = start.toordinal() ** 2 % 11 % 4
        yield Workload("shop-ci", "CronJob/build", "elena", 1, 16 + 4 * load, age, (9 + load) / 24)
        yield Workload(
            "vision-training", "CronJob/evaluate", "noor", 1, 32, age, (14 - load) / 24, 1 + load
        )


def _pods(now: datetime, workload: Workload, prices: MeterPrices) -> Iterator[StoryRequest]:
    cpus = workload.cpus
    asked = {"pods": "1", "requests.cpu": str(cpus), "requests.memory": f"{4 * cpus}Gi"}
    usage = decode(asked | ({_GPU: str(workload.gpus)} if workload.gpus else {}))
    cost = cost_of(usage, prices.on_node({"nvidia.com/gpu.product": workload.gpu_type}))
    start = _ago(now, workload.age)
    end = start + timedelta(days=workload.days) if workload.days else None
    kind, name = workload.name.split("/")
    for index in range(workload.replicas):
        random = f"{crc32(f'{workload}{index}'.encode()):08x}"[:5]
        key = Key(workload.namespace, f"{name}-{index if kind == 'StatefulSet' else random}")
        claim = writes.metered(_PODS, key, encode({**usage, COST: cost}))
        claim["spec"]["objectRef"] |= {
            "workload": workload.name,
            "labels": {"owner": workload.owner},
        }
        yield from writes.run(start, end, claim)


def _databases(now: datetime) -> Iterator[StoryRequest]:
    for each in company.DATABASES:
        metrics = {
            "postgresql.cnpg.io/instances": str(each.instances),
            "postgresql.cnpg.io/storage": f"{each.instances * each.gibibytes}Gi",
        }
        claim = writes.metered(_DATABASES, Key(each.namespace, each.name), metrics)
        yield from writes.run(_ago(now, each.age), None, claim)


def _trials(now: datetime) -> Iterator[StoryRequest]:
    for customer in company.CUSTOMERS:
        binding = writes.binding(customer, "trials", "trial-account", "trial")
        yield writes.create(_ago(now, DAYS), HEADS["trials"], binding)
    for each in company.CLUSTERS:
        start = _ago(now, each.age)
        shoot = writes.shoot(each.namespace, each.name, "small", each.machines)
        yield from writes.lifetime(start, start + _TRIAL_LIFETIME, each.owner, shoot)


def _requests(now: datetime) -> Iterator[StoryRequest]:
    reason = "A distillation run for the paper that is due this month."
    terms = {"metrics": {_GPU: "6"}, "until": format_rfc3339(_ago(now, -3))}
    grant = writes.request("language-training", "paper", "research/language", reason, **terms)
    yield writes.create(_ago(now, 5), "chiara", grant)
    yield writes.decide(_ago(now, 4.8), "rahul", grant, "Grant", "Good luck with the paper.")

    reason = "We would like to keep a second copy of the index warm."
    terms = {"metrics": {"requests.cpu": "48"}}
    denied = writes.request("search", "second-index", "platform/team-search", reason, **terms)
    yield writes.create(_ago(now, 8), "sam", denied)
    yield writes.decide(_ago(now, 7.5), "petra", denied, "Deny", "Not before the next quarter.")

    reason = "Training the new dialect model takes a week on four more GPUs."
    gpus = writes.request("speech", "more-gpus", "research/speech", reason, metrics={_GPU: "4"})
    yield writes.create(_ago(now, 1.2), "yuki", gpus)

    reason = "Our credit ran out in the middle of the course."
    budget = {"metrics": {COST: "500"}}
    credit = writes.request("summer-school", "credit", "research/students", reason, budget=budget)
    yield writes.create(_ago(now, 0.8), "kofi", credit)


def _correction(now: datetime) -> StoryRequest:
    """Returns a credit for an outage. Unless today is the first of a month, this month's report shows it."""
    reason = "A failed GPU node kept the assistant's pods idle for six hours."
    day = _ago(now, 1).date()
    credit = writes.correction("gpu-outage", "language-serving", day, {COST: "-60"}, reason)
    return writes.create(now, HEADS["finance"], credit)


def _reports(now: datetime, past: list[StoryRequest]) -> Iterator[StoryRequest]:
    """Yields the status of each Meter, with the number of claims that `past` leaves."""
    claims = (
        each.body for each in past if each.body and "finalizers" in each.body.get("metadata", ())
    )
    counts = Counter(claim["spec"]["objectRef"]["resource"] for claim in claims)
    since = now - timedelta(hours=1)
    yield writes.report(now, since, "pods", counts["pods"])
    yield writes.report(now, since, "clusters.postgresql.cnpg.io", counts["clusters"])
    fault = "the meter may not list services: give its service account that right"
    yield writes.report(now, since, "services", 0, fault)
