"""Budgets for Kueue's jobs, with two replicas of the meter that have the chart's permissions and webhook.

Two teams have four GPUs each, and can borrow from each other. `poor` is the one whose budget gets spent.
"""

import asyncio
import os
import shlex
import signal
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest.mock import patch
from uuid import uuid4

import pytest
import yaml

from apis.kubernetes.kueue import WEBHOOK_NAME, workloads_path
from apis.meta.encoding import codec
from apis.meta.values import Object
from quotaapi.cli.doctor.command import run as doctor
from quotaapi.cli.kubectl_quota import main as kubectl_quota
from quotaapi.cli.kubectl_quota.commands import DOES_NOT_FIT
from quotaapi.meter.eviction.pod_api import EVICTED, NOTICE
from quotaapi.meter.kueue.activation import INCOMPLETE, REACTIVATED, WAITING
from tests.helpers.clients.api import Api
from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.fakes.kueue import FakeKueue, conditions_of, holds
from tests.helpers.kubernetes.batch_team import GPU, METERED, BatchTeam, is_labelled, is_released, is_waiting
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.environment import Environment, served
from tests.helpers.kubernetes.helm import run_helm
from tests.helpers.kubernetes.metering import Metering, a_definition
from tests.helpers.kubernetes.people import wait_allowed
from tests.helpers.meter.process import MeterProcess
from tests.helpers.objects.builders import a_core, a_meter
from tests.helpers.server.chart import rendered
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600), pytest.mark.usefixtures("kueue")]

ACCOUNT = "system:serviceaccount:quotaapi:quotaapi-meter"
PRICES = [{"metric": GPU, "perHour": "2.50"}, {"metric": "requests.cpu", "perHour": "0.04"}]


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    clock = SetClock(tmp_path_factory.mktemp("clock") / "now", datetime.now(UTC), has_meter=True)
    clock.release()
    return clock


@pytest.fixture(scope="module")
def environment(kube_bin: Path, clock: SetClock, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Environment]:
    directory = tmp_path_factory.mktemp("kueue")
    with (
        running_etcd(directory / "etcd") as etcd,
        RealCluster(kube_bin, directory / "cluster", etcd.endpoint) as cluster,
        served(cluster, directory, etcd.endpoint, clock.program()) as started,
    ):
        yield started


@pytest.fixture(scope="module")
def meters(environment: Environment, tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[MeterProcess]]:
    cluster = environment.cluster
    chart = rendered({"meter": {"kueue": True, "evict": True}})
    cluster.apply(*(obj for (kind, _), obj in chart.items() if "Role" in kind or kind in ("ServiceAccount", "Secret")))
    token = cluster.kubectl("create", "token", "quotaapi-meter", "-n", "quotaapi").stdout.decode()
    config = cluster.kubeconfig("meter", token=token.strip())
    wait_allowed(cluster, config, "watch", "pods", "-A")

    def route_to(port: int) -> str:
        configuration = chart["MutatingWebhookConfiguration", WEBHOOK_NAME]
        configuration["webhooks"][0]["clientConfig"]["service"]["port"] = port
        local = {"type": "ExternalName", "externalName": "localhost"}
        cluster.apply(configuration, a_core("Service", WEBHOOK_NAME, "quotaapi", spec=local))
        return f"--url=https://127.0.0.1:{port}"

    with (
        patch("tests.helpers.meter.process.COMMAND", ("-m", "tests.helpers.meter.hurried_meter")),
        Metering(cluster, tmp_path_factory.mktemp("meters")) as metering,
    ):
        started = metering.start("--kueue", "--namespace=quotaapi", replicas=2, kubeconfig=config, address=route_to)
        metering.enforce(a_meter(namespaceSelector={"matchLabels": METERED}, prices=PRICES))
        yield started
        for meter in started:
            assert "Traceback" not in meter.log()


@pytest.fixture(scope="module")
def kueue_installed(environment: Environment, meters: list[MeterProcess]) -> None:
    """Installs Kueue's API, after the meters have become ready without it."""
    assert all(meter.is_ready() for meter in meters)
    definition = a_definition("workloads", name="v1beta2", subresources={"status": {}})
    definition["metadata"]["name"] = "workloads.kueue.x-k8s.io"
    definition["spec"]["group"] = "kueue.x-k8s.io"
    cluster = environment.cluster
    cluster.apply(definition)
    cluster.wait(lambda: cluster.kubectl("get", "workloads", check=False).returncode == 0)


@pytest.fixture
async def kueue(kueue_installed: None, api: Api, poor: BatchTeam, rich: BatchTeam) -> AsyncIterator[None]:
    """Gives both teams a queue, and serves it."""
    async with repeating(FakeKueue(api, (poor.name, rich.name)).reconcile):
        yield


@asynccontextmanager
async def repeating(step: Callable[[], Awaitable[None]]) -> AsyncIterator[None]:
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(until(step, seconds=600))
        yield
        task.cancel()


async def a_team(api: Api) -> AsyncIterator[BatchTeam]:
    team = BatchTeam(api, f"team-{uuid4().hex[:8]}")
    await team.create()
    async with repeating(team.report_pods):
        yield team
    await api.request("DELETE", f"/api/v1/namespaces/{team.name}")


poor = pytest.fixture(a_team, name="poor")
rich = pytest.fixture(a_team, name="rich")


def in_shell(cluster: RealCluster, script: str) -> None:
    assert run_helm(cluster, shlex.join(["sh", "-c", script])) == ""


def show_to_all(meters: list[MeterProcess], cluster: RealCluster, workload: Object) -> None:
    """Has every replica review a new Workload like this one, so that each has seen the namespace's budgets."""
    webhook = cluster.get("mutatingwebhookconfiguration", WEBHOOK_NAME)["webhooks"][0]
    new = {"metadata": workload["metadata"] | {"labels": {}}, "spec": workload["spec"] | {"active": True}}
    review = codec.encode({"request": {"uid": "review", "object": new, "dryRun": True}})
    for meter in meters:
        assert meter.request("POST", webhook["clientConfig"]["service"]["path"], review)[0] == 200


async def deactivated_by_hand(team: BatchTeam) -> Object:
    """Submits the Job `paused`, which is too large to be admitted, and deactivates it as an administrator would."""
    await team.submit("paused", gpus=9)
    name = (await team.until_workload("paused"))["metadata"]["name"]
    await team.patch(f"{workloads_path(team.name)}/{name}", {"spec": {"active": False}})
    return await team.until_workload("paused")


async def assert_untouched(team: BatchTeam, paused: Object) -> None:
    workload = await team.until_workload("paused")
    assert workload["metadata"]["generation"] == paused["metadata"]["generation"]
    assert not is_labelled(workload)


async def test_a_team_without_budget_leaves_all_gpus_to_the_other_until_a_grant(poor, rich, cluster, capsys) -> None:
    paused = await deactivated_by_hand(poor)
    await poor.spend_budget()
    for name in ("train", "tune"):
        await poor.submit(name, gpus=4)
        await poor.until_workload(name)
    await poor.submit("cpu-only", gpus=0)
    six = [f"job-{number}" for number in range(6)]
    for name in six:
        await rich.submit(name, gpus=2)

    await rich.until_running(4)
    await rich.complete(*six)
    await poor.complete("cpu-only")
    for name in ("train", "tune"):
        assert "Admitted" not in conditions_of(await poor.until_workload(name, is_waiting))

    (applied,) = await poor.api.items("AppliedQuota", poor.name)
    facts = (f"{poor.name}/quota", GPU, applied["status"]["budget"]["renewalTime"], "kubectl quota request")
    cluster.wait(lambda: WAITING.encode() in cluster.kubectl("describe", "job/train", "-n", poor.name).stdout)
    described = cluster.kubectl("describe", "job/train", "-n", poor.name).stdout.decode()
    assert described.count(WAITING) == 1
    assert mentions(described, *facts)
    why = ["why", "job/train", "-n", poor.name, f"--kubeconfig={cluster.admin}"]
    assert await asyncio.to_thread(kubectl_quota, why) == DOES_NOT_FIT
    assert mentions(" ".join(capsys.readouterr().out.split()), "Workload", *facts)

    await poor.grant()
    await poor.complete("train", "tune")
    await until(lambda: poor.events(REACTIVATED))
    await assert_untouched(poor, paused)


async def test_a_job_without_money_preempts_nobody_until_its_budget_renews(poor, rich, clock) -> None:
    await poor.spend_budget("cost", period="Week")
    await rich.submit("gang", gpus=1, pods=8)
    gang = await rich.until_running(8)

    await poor.submit("train", gpus=4)

    assert (await poor.until_workload("train", is_waiting))["metadata"]["generation"] == 1
    await until(lambda: poor.events(WAITING))
    assert await rich.running() == gang
    assert "Evicted" not in conditions_of(await rich.until_workload("gang"))
    clock.set(datetime.now(UTC) + timedelta(weeks=1))
    try:
        await poor.until_running(1)
        await rich.until_running(0)
    finally:
        clock.release()


async def test_a_job_without_budget_preempts_nobody_while_the_server_stalls(
    poor, rich, cluster, server, meters
) -> None:
    await poor.spend_budget()
    await rich.submit("gang", gpus=1, pods=8)
    gang = await rich.until_running(8)
    await poor.submit("earlier", gpus=4)
    show_to_all(meters, cluster, await poor.until_workload("earlier"))

    os.kill(server.pid, signal.SIGSTOP)
    try:
        await poor.submit("train", gpus=4)
        assert is_waiting(await poor.until_workload("train"))
    finally:
        os.kill(server.pid, signal.SIGCONT)
        cluster.wait(lambda: cluster.kubectl("get", "meters", check=False).returncode == 0)

    assert await rich.running() == gang


async def test_one_long_pod_gets_an_event_and_evict_frees_its_jobs_gpus(poor, rich) -> None:
    await poor.submit("sweep", gpus=1, pods=8, completions=100)
    _long, *short = await poor.until_running(8)
    await poor.until_workload("sweep", lambda workload: holds(workload, "PodsReady"))
    await poor.spend_budget()
    await rich.submit("all", gpus=8)

    poor.done.update(short)
    await poor.until_running(1)
    await until(lambda: poor.events(INCOMPLETE))
    assert mentions((await poor.events(INCOMPLETE))[0]["message"], "whenSpent: Evict", f"{poor.name}/quota")
    assert not await rich.running()

    await poor.set_budget(whenSpent="Evict")
    await rich.complete("all")
    await poor.until_workload("sweep", is_waiting)


async def test_without_evict_only_jobs_without_pods_are_deactivated(poor) -> None:
    three_pods = a_core("ResourceQuota", "pods", spec={"hard": {"pods": "3"}})
    await poor.post(f"/api/v1/namespaces/{poor.name}/resourcequotas", three_pods)
    await poor.submit("steps", gpus=2, completions=2)
    first_step = await poor.until_running(1)
    await poor.submit("running", gpus=2)
    await poor.until_running(2)
    await poor.submit("partial", gpus=2, pods=2)
    pods = await poor.until_running(3)
    await poor.submit("queued", gpus=2)
    await poor.until_workload("queued")

    await poor.spend_budget()
    await poor.until_workload("queued", is_waiting)
    poor.done |= first_step
    await poor.until_workload("steps", is_waiting)

    assert await poor.running() == pods - first_step
    assert is_released(await poor.until_workload("running"))
    assert is_released(await poor.until_workload("partial"))

    async def partial_job_has_event() -> bool:
        events = await poor.events(INCOMPLETE)
        return "partial" in {event["involvedObject"]["name"] for event in events}

    await until(partial_job_has_event)


async def test_with_evict_jobs_are_suspended_and_none_fails(poor, rich) -> None:
    four = [f"job-{number}" for number in range(4)]
    for name in four:
        await poor.submit(name, gpus=2, pods=2)
    await poor.until_running(4)
    await rich.submit("all", gpus=8)

    await poor.spend_budget(whenSpent="Evict")

    await rich.complete("all")
    for name in four:
        await poor.until_workload(name, is_waiting)
    await until(lambda: poor.events(NOTICE))
    await poor.grant()
    await poor.complete(*four)
    assert not await poor.events(EVICTED)


async def test_a_job_outside_kueue_survives_an_eviction_despite_a_disruption_budget(poor) -> None:
    budget = {"metadata": {"name": "all"}, "spec": {"minAvailable": 1, "selector": {}}}
    await poor.post(f"/apis/policy/v1/namespaces/{poor.name}/poddisruptionbudgets", budget)
    policy = yaml.safe_load(example("docs/tasks/eviction.md", "pod-failure-policy"))
    await poor.submit("train", gpus=1, is_queued=False, **policy)
    await poor.until_running(1)

    await poor.spend_budget(whenSpent="Evict")

    await until(lambda: poor.events(EVICTED))
    await poor.grant()
    await poor.complete("train")


async def test_the_emergency_switch_reactivates_without_the_server(poor, cluster, server) -> None:
    paused = await deactivated_by_hand(poor)
    await poor.spend_budget()
    await poor.submit("train", gpus=1)
    await poor.until_workload("train", is_waiting)

    server.kill9()
    try:
        in_shell(cluster, example("docs/tasks/troubleshooting.md", "emergency-on"))
        await poor.complete("train")
        await assert_untouched(poor, paused)
    finally:
        server.start()
        in_shell(cluster, example("docs/tasks/troubleshooting.md", "emergency-off"))
        cluster.wait(lambda: cluster.kubectl("get", "meters", check=False).returncode == 0)
        Metering(cluster, Path()).wait_ready("pods", but_for="EarlierWrites")


async def test_without_a_meter_workloads_are_created_and_one_command_reactivates_ours(
    poor, rich, cluster, meters, capsys
) -> None:
    paused = await deactivated_by_hand(poor)
    for team in (poor, rich):
        await team.spend_budget()
        await team.submit("train", gpus=1)
        await team.until_workload("train", is_waiting)
    configuration = cluster.get("mutatingwebhookconfiguration", WEBHOOK_NAME)

    async def diagnosis() -> str:
        await asyncio.to_thread(doctor, [f"--kubeconfig={cluster.admin}"])
        return str(capsys.readouterr().out)

    assert "kueue.md" not in await diagnosis()
    for meter in meters:
        meter.kill9()
    try:
        await poor.submit("meanwhile", gpus=1)
        assert is_released(await poor.until_workload("meanwhile"))
        cluster.kubectl("delete", "mutatingwebhookconfiguration", WEBHOOK_NAME)
        assert mentions(await diagnosis(), "meter.kueue=true", "Reactivate all Workloads")

        in_shell(cluster, example("docs/tasks/kueue.md", "reactivate"))

        for team in (poor, rich):
            assert is_released(await team.until_workload("train"))
        await assert_untouched(poor, paused)
        assert "Reactivate all Workloads" not in await diagnosis()
    finally:
        cluster.apply(configuration | {"metadata": {"name": WEBHOOK_NAME}})
        for meter in meters:
            meter.start()
    await poor.until_workload("meanwhile", is_waiting)


def test_the_webhook_needs_its_token_and_the_meter_cannot_change_it(cluster, meters) -> None:
    for path in ("/kueue/", "/kueue/guess"):
        assert meters[0].request("POST", path, b"{}")[0] == 403
    for verb in ("create", "update", "patch"):
        asked = ("auth", "can-i", verb, f"mutatingwebhookconfigurations/{WEBHOOK_NAME}", f"--as={ACCOUNT}")
        assert cluster.kubectl(*asked, check=False).stdout.strip() == b"no"
