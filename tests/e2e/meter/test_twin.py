"""A team gets the same pods and volumes under a Quota as under an equal ResourceQuota.

Two namespaces lead the same random life, in a cluster with two servers and two meters. The test compares the verdict
on each direct request, and each workload's pods once both namespaces have settled. It never compares the attempts of
controllers, whose number depends on timing.

If you find a difference, fix it or add it to docs/reference/resourcequota.md, and record its seed here.
"""

import shlex
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import Refused
from quotaapi.meter.installation.configuration import NAME, probe_in
from quotaapi.meter.installation.reconciler import probe
from tests.helpers.clients.api import Api
from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.helpers.fakes.webhooks import WebhookServer
from tests.helpers.kubernetes.cluster import RealCluster, try_create
from tests.helpers.kubernetes.metering import WEBHOOKS
from tests.helpers.objects.builders import a_core, a_pod
from tests.helpers.server.python_process import python
from tests.helpers.twin.crowd import WITH_SUBRESOURCES, Crowd
from tests.helpers.twin.life import Life
from tests.helpers.twin.objects import CPU, LIMITS, a_sized, containers
from tests.helpers.twin.replicas import Installation, installed
from tests.helpers.twin.twins import Twins
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(1800)]

PAGE = "docs/reference/resourcequota.md"
PLAIN_SEED = 1
CROWDED_SEED = 4
"""One of these seeds piles up finished pods before its back-to-back steps, and one after."""

LONG_LIVES = [pytest.param(seed, 5, marks=pytest.mark.exhaustive) for seed in (101, 102, 103)]


@pytest.fixture(scope="module")
def installation(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    with installed(kube_bin, tmp_path_factory.mktemp("twin")) as started:
        yield started


@pytest.fixture
def cluster(installation: Installation) -> RealCluster:
    return installation.cluster


@pytest.fixture
def crowd(cluster: RealCluster, tmp_path: Path) -> Iterator[Crowd]:
    with WebhookServer(tmp_path) as server:
        yield Crowd(cluster, server)


@pytest.mark.parametrize(("seed", "rounds"), [(PLAIN_SEED, 1), *LONG_LIVES])
async def test_a_life_is_the_same_under_both_quotas(
    installation: Installation, api: Api, seed: int, rounds: int
) -> None:
    twins = Twins(installation, api, f"seed-{seed}")
    await twins.create()
    life = Life(twins, seed)

    for _ in range(rounds):
        await life.run_round()


async def test_a_life_is_the_same_in_a_crowded_cluster(installation: Installation, api: Api, crowd: Crowd) -> None:
    twins = Twins(installation, api, "crowded")
    await twins.create()
    life = Life(twins, CROWDED_SEED)

    with crowd.requiring_label(), crowd.annotating():
        await life.run_round()


async def test_pods_are_the_same_while_two_webhooks_hang(installation: Installation, api: Api, crowd: Crowd) -> None:
    twins = Twins(installation, api, "hanging")
    await twins.create()
    life = Life(twins, CROWDED_SEED)

    # Each server has its own cache of decisions, and we can't choose which one gets a request.
    with installation.servers[1].stopped(), crowd.requiring_label(), crowd.annotating():
        await life.start_and_end_pods()
        with crowd.hanging(1, 3):
            await life.start_and_end_pods()


async def run_a_pod(twins: Twins, name: str) -> None:
    """Checks that quotaapi admits a pod, lets it spend while it runs, and releases its quota."""
    side = twins.ours

    async def is_spending() -> bool:
        claims = (await side.api.request("GET", f"namespaces/{side.namespace}/quotaclaims")).body["items"]
        return [claim["status"].get("running", {}).get(CPU) for claim in claims] == ["100m"]

    await side.must("POST", "pods", a_sized("Pod", name, 100))
    await side.settle()
    await until(is_spending)
    await side.must("DELETE", f"pods/{name}")
    await side.settle()


async def probe_as_meter(installation: Installation) -> None:
    namespace, fingerprint = probe_in(installation.cluster.get(WEBHOOKS, NAME)["webhooks"])
    client = await KubeClient.connect(installation.meter_account, time.monotonic)
    try:
        await probe(client, f"/api/v1/namespaces/{namespace}/secrets/{NAME}", fingerprint)
    finally:
        await client.close()


@pytest.mark.exhaustive
async def test_pods_run_while_a_webhook_hangs_for_the_default_timeout(
    installation: Installation, api: Api, crowd: Crowd
) -> None:
    twins = Twins(installation, api, "default-timeout")
    await twins.create()
    server, other = installation.servers

    with other.stopped():
        await run_a_pod(twins, "before")
        with crowd.hanging(1, 10, rules=[WITH_SUBRESOURCES]):
            for name in ("first", "second"):
                await run_a_pod(twins, name)
                assert server.process.is_ready()
            await probe_as_meter(installation)


@pytest.mark.exhaustive
async def test_while_webhooks_hang_only_a_server_without_previous_decisions_refuses_pods(
    installation: Installation, api: Api, crowd: Crowd
) -> None:
    twins = Twins(installation, api, "two-servers")
    await twins.create()
    busy, idle = installation.servers

    with busy.serving_alone():
        idle.restart()
        await run_a_pod(twins, "before")
    with idle.serving_alone():
        await twins.settle()
        with crowd.hanging(1, 3):
            assert (await twins.ours.request("POST", "pods", a_sized("Pod", "first", 100))).status == 503
        await run_a_pod(twins, "first")

    for number, server in enumerate(installation.servers):
        with server.serving_alone(), crowd.hanging(1, 3):
            await run_a_pod(twins, f"later-{number}")


@pytest.mark.exhaustive
async def test_the_documented_exemption_covers_the_probe_and_new_servers(
    installation: Installation, api: Api, crowd: Crowd
) -> None:
    twins = Twins(installation, api, "exemption")
    await twins.create()
    exemption = yaml.safe_load(example("docs/tasks/meter.md", "exemption"))
    everywhere = {"resourceRules": [WITH_SUBRESOURCES]}

    with crowd.requiring_label(matchConstraints=everywhere):
        with pytest.raises(Refused, match="cost-center"):
            await probe_as_meter(installation)
        report = python.run("-m", "quotaapi", "doctor", f"--kubeconfig={installation.cluster.admin}")
        assert mentions(" ".join(report.stdout.split()), "cost-center", "docs/tasks/meter.md"), report
        await run_a_pod(twins, "without-exemption")

    with crowd.hanging(1, 3, **exemption), crowd.requiring_label(matchConstraints=everywhere, **exemption):
        await probe_as_meter(installation)
        for server in installation.servers:
            server.restart()
        await run_a_pod(twins, "with-exemption")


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
