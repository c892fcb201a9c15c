"""A team gets the same pods and volumes under a Quota as under an equal ResourceQuota.

Two namespaces lead the same random life, in a cluster with two servers and two meters. The test compares the verdict
on each direct request, and each workload's pods once both namespaces have settled. It never compares the attempts of
controllers, whose number depends on timing.

If you find a difference, fix it or add it to docs/reference/resourcequota.md, and record its seed here.
"""

import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.helpers.clients.api import Api
from tests.helpers.documented import example
from tests.helpers.kubernetes.cluster import RealCluster, try_create
from tests.helpers.objects.builders import a_core, a_pod
from tests.helpers.twin.life import Life
from tests.helpers.twin.objects import CPU, LIMITS, a_sized, containers
from tests.helpers.twin.replicas import Installation, installed
from tests.helpers.twin.twins import Twins

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(1800)]

PAGE = "docs/reference/resourcequota.md"
SHORT_LIVES = [(seed, 1) for seed in (1, 4)]
"""Seeds, and their number of rounds. One piles up finished pods before its back-to-back steps, and one after."""

LONG_LIVES = [pytest.param(seed, 5, marks=pytest.mark.exhaustive) for seed in (101, 102, 103)]


@pytest.fixture(scope="module")
def installation(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    with installed(kube_bin, tmp_path_factory.mktemp("twin")) as started:
        yield started


@pytest.fixture
def cluster(installation: Installation) -> RealCluster:
    return installation.cluster


@pytest.mark.parametrize(("seed", "rounds"), [*SHORT_LIVES, *LONG_LIVES])
async def test_a_life_is_the_same_under_both_quotas(
    installation: Installation, api: Api, seed: int, rounds: int
) -> None:
    twins = Twins(installation, api, f"seed-{seed}")
    await twins.create()
    life = Life(twins, seed)

    for _ in range(rounds):
        await life.run_round()


async def test_gates_and_infeasible_resizes_differ_as_documented(installation: Installation, api: Api) -> None:
    twins = Twins(installation, api, "differences")
    await twins.create()
    too_much = LIMITS[CPU] + 1
    gated = a_sized("Pod", "gated", too_much)
    gated["spec"]["schedulingGates"] = [{"name": "example.com/queue"}]
    assert await twins.ask("POST", "pods", a_sized("Pod", "web", 100))
    await twins.settle()
    infeasible = {"type": "PodResizePending", "status": "True", "reason": "Infeasible", "observedGeneration": 1}
    await twins.must("PATCH", "pods/web/status", {"status": {"conditions": [infeasible]}})
    resize = {"spec": {"containers": containers(too_much)}}

    assert (await twins.ours.request("POST", "pods", gated)).status == 201
    assert (await twins.theirs.request("POST", "pods", gated)).status == 403
    assert (await twins.ours.request("PATCH", "pods/web/resize", resize)).status == 403
    assert (await twins.theirs.request("PATCH", "pods/web/resize", resize)).status == 200


@pytest.mark.exhaustive
def test_the_documented_migration_keeps_the_limit(cluster: RealCluster, tmp_path: Path) -> None:
    cluster.apply(a_core("Namespace", "platform"), a_core("Namespace", "lab"))
    cluster.wait(lambda: try_create(cluster, a_pod("earlier", "lab", {"cpu": "3"})).returncode == 0)
    cluster.apply(a_core("ResourceQuota", "compute", "lab", spec={"hard": {"cpu": "4", "pods": "10"}}))
    manifest = tmp_path / "quota.yaml"
    manifest.write_text(example(PAGE, "quota"))

    def run(commands: str) -> None:
        for command in commands.replace(manifest.name, str(manifest)).splitlines():
            cluster.kubectl(*shlex.split(command)[1:])

    run(example(PAGE, "apply"))
    cluster.wait(lambda: cluster.get("appliedquotas", "-n", "lab")["items"][0]["status"]["used"]["pods"] == "1")
    run(example(PAGE, "delete"))

    assert b"exceeded quota: lab" in try_create(cluster, a_pod("large", "lab", {"cpu": "2"})).stderr
    assert try_create(cluster, a_pod("small", "lab", {"cpu": "1"})).returncode == 0
