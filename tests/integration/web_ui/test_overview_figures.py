"""Each column of the overview counts one metric, whatever the quota of a row limits. Its money is the bill's."""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from decimal import ROUND_HALF_UP, Decimal
from random import Random

import pytest

from apis.meta.types.quantity import NANOS, nanos_of
from tests.helpers.clients.api import Object
from tests.helpers.objects.builders import a_binding, a_claim, a_profile, a_quota, a_shoot, a_worker
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.ui.totals import number_in

pytestmark = pytest.mark.integration

NVIDIA = "requests.nvidia.com/gpu"
AMD = "requests.amd.com/gpu"
TITLES = {
    AMD: f"GPUs ({AMD})",
    NVIDIA: f"GPUs ({NVIDIA})",
    "requests.cpu": "CPUs",
    "requests.memory": "Memory",
    "gpu": "Machine GPUs",
    "cpu": "Machine CPUs",
    "memory": "Machine memory",
}
BUDGET = {"period": "Month", "metrics": {"cost": "1M"}}
EMPTY = "\N{EN DASH}"


def a_team_quota(name: str, metrics: Mapping[str, str], parent: str = "") -> Object:
    """Returns a quota for the namespaces that have its name as a label."""
    reference = f"{parent}-leads/{parent}" if parent else None
    return a_quota(
        name=name, namespace=f"{name}-leads", scope="shared", metrics=metrics, selects={name: "yes"}, parent=reference
    )


def run(site: Installation, namespace: str, quotas: list[str], pods: Mapping[str, str], *workers: Object) -> None:
    site.cluster.add_namespace(namespace, labels=dict.fromkeys(quotas, "yes"))
    site.have(a_claim("pods", pods, namespace=namespace, binding=None))
    if workers:
        site.have(a_binding(namespace=namespace), a_shoot(namespace=namespace, workers=workers))


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    return SetClock(tmp_path_factory.mktemp("clock") / "now", datetime(2090, 1, 1, tzinfo=UTC))


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, clock: SetClock) -> Iterator[Installation]:
    with installed(tmp_path_factory.mktemp("ui"), program=clock.program()) as site:
        site.have(a_profile())
        run(site, "inside", ["parent", "child"], {"requests.cpu": "3", "requests.memory": "3Gi", NVIDIA: "1"})
        outside = {"requests.cpu": "9", "requests.memory": "8Gi", NVIDIA: "2", AMD: "4"}
        run(site, "outside", ["parent"], outside, a_worker(maximum=7))
        site.have(a_team_quota("parent", {"requests.cpu": "50", "requests.memory": "64Gi", NVIDIA: "8"}))
        site.have(a_team_quota("child", {"pods": "10"}, "parent"))
        yield site


@pytest.mark.parametrize(
    ("metric", "cells"),
    [
        ("requests.cpu", ["12 of 50", "3", "9"]),
        ("requests.memory", ["11 of 64", "3", "8"]),
        (NVIDIA, ["3 of 8", "1", "2"]),
        (AMD, ["4", EMPTY, "4"]),
        ("cpu", ["14", EMPTY, "14"]),
        ("memory", ["56", EMPTY, "56"]),
    ],
)
def test_a_parent_and_its_parts_count_the_same_metric(site, metric: str, cells: list[str]) -> None:
    rows = Reader(site.url, ADMIN, "/?quotas=parent-leads/parent&quotas-sort=name").rows()
    child, parent, outside = rows

    assert [row.get(TITLES[metric]) for row in (parent, child, outside)] == cells


def test_a_limit_on_cpus_does_not_add_machines_to_the_memory_of_pods(site) -> None:
    run(site, "mixed", ["cpus"], {"requests.cpu": "12", "requests.memory": "11Gi"}, a_worker(maximum=7))
    site.have(a_team_quota("cpus", {"requests.cpu": "50"}))

    (row,) = Reader(site.url, ADMIN, "/?quotas=leads/cpus").rows()

    assert (row["CPUs"], row["Memory"]) == ("12 of 50", "11")


@pytest.mark.slow
def test_the_columns_of_two_vendors_and_of_machines_fit_in_the_frame(site, browser) -> None:
    run(site, "wide", ["wide"], {NVIDIA: "1"}, a_worker(machine="gpu"))
    site.have(a_team_quota("wide", {"gpu": "10"}))

    browser.open(site.url, ADMIN)

    assert all(any(title in text for text in browser.texts("#quotas thead th")) for title in ("amd", "Machine GPUs"))
    assert (
        browser.run(
            "const frame = document.querySelector('#quotas .scrolling'); return frame.scrollWidth - frame.clientWidth"
        )
        == 0
    )


def grow_a_tree(site: Installation, random: Random, root: str) -> list[str]:
    """Returns the names of the quotas. About a third of them have a budget."""
    paths = {root: [root]}
    for number in range(random.randint(1, 4)):
        name = f"{root}-{number}"
        paths[name] = [*random.choice([path for path in paths.values() if len(path) < 3]), name]
    for name, path in paths.items():
        pods = {metric: str(random.randint(1, 9)) for metric in random.sample([AMD, NVIDIA, "requests.cpu"], 2)}
        pods["requests.memory"] = f"{random.randint(1, 9)}Gi"
        pods["cost"] = f"{random.randint(1, 9_000_000)}u"
        machine = a_worker(machine=random.choice(["small", "gpu"]), maximum=random.randint(1, 5))
        run(site, name, path, pods, *[machine] * random.randint(0, 1))
    quotas = []
    for name, path in paths.items():
        limited = random.sample(list(TITLES), random.randint(1, 4))
        metrics = {metric: "900Gi" if metric.endswith("memory") else "900" for metric in limited}
        quotas.append(a_team_quota(name, metrics, *path[-2:-1]))
        if random.random() < 1 / 3:
            quotas[-1]["spec"]["budget"] = BUDGET
    site.have(*quotas)
    return list(paths)


def test_the_figures_of_random_trees_are_those_of_the_api(site, clock) -> None:
    random = Random(135)
    names = []
    for number in range(6):
        clock.set(datetime(2090, 1, 1 + 3 * number, random.randrange(24), tzinfo=UTC))
        names += grow_a_tree(site, random, f"tree{number}")
    clock.set(datetime(2090, 1, 20, 7, tzinfo=UTC))
    for name in random.sample(names, len(names) // 2):
        site.api("PATCH", f"namespaces/{name}-leads/quotas/{name}", {"spec": {"budget": BUDGET}}).raise_for_status()
    clock.set(datetime(2090, 1, 31, 23, 20, tzinfo=UTC))
    (bill,) = site.api("GET", "bills?groupBy=quota").json()["items"]
    spent = {row["name"]: Decimal(row.get("roundedCost", 0)) for row in bill["rows"]}
    forecasts = {row["name"]: Decimal(row["cost"]).quantize(1, ROUND_HALF_UP) for row in bill["forecast"]["rows"]}
    assert all(spent[f"{name}-leads/{name}"] for name in names)
    (report,) = site.api("GET", "usagereports?groupBy=quota").json()["items"]
    expected = {}
    for row in report["rows"]:
        if row.get("name", "").startswith("tree"):
            expected[row["name"]] = row["used"], row["quota"]["spec"]["metrics"]
            if "outsideChildren" in row:
                expected[f"{row['name']} (no child quota)"] = row["outsideChildren"]["used"], {}

    rows = Reader(site.url, ADMIN, "/?quotas=leads/tree&quotas-sort=name").rows()

    assert len(rows) == len(expected) > 20
    for row, name in zip(rows, sorted(expected), strict=True):
        assert row["Quota"].startswith(name)
        assert (number_in(row["Spent"]), number_in(row["Forecast"])) == (spent.get(name, 0), forecasts.get(name, 0))
        used, limits = expected[name]
        for metric, title in TITLES.items():
            amount = Decimal(nanos_of(used.get(metric, "0"))) / NANOS / (2**30 if metric.endswith("memory") else 1)
            cell = f"{amount} of 900" if metric in limits else str(amount or EMPTY)
            assert row[title] == cell, (name, metric)
