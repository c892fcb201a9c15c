"""The tutorial's first look at one's own cluster: `hack/serve --observe`, as a user who may only view.

The cluster is one of its own, in which quotaapi is not installed, and nothing else changes the sums.
"""

import asyncio
import fcntl
import os
import random
import re
import shlex
import subprocess
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from decimal import ROUND_HALF_UP, Decimal
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from apis.meta.encoding.codec import decode_json, encode
from quotaapi.cli.observe.preflight import readable
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.kube_api import ClusterAccessError
from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.objects.builders import a_core, a_pod, a_quota
from tests.helpers.server.demo import lay_out_clone, running_demo
from tests.helpers.ui.reader import Reader, text_of
from tests.helpers.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

TEAMS = ("shop", "search", "vision", "speech", "billing", "data", "mobile")
NAMESPACES = ("kube-system", *(f"{team}-{stage}" for team in TEAMS for stage in ("prod", "dev")))
GPUS = {"vision-prod": "nvidia.com/gpu", "vision-dev": "nvidia.com/gpu", "data-prod": "amd.com/gpu"}
PRICES = {"cpus": "0.04", "memory": "0.005", "gpus": "2.50", "volumes": "0.0001"}

Sums = defaultdict[str, Counter[str]]
"""By namespace: pods, CPUs, GPUs of all kinds, and GiB of memory and of volumes. `waiting` GPUs are not allocated."""


@pytest.fixture(scope="module")
def own_cluster(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    directory = tmp_path_factory.mktemp("observed")
    with (
        running_etcd(directory / "etcd") as etcd,
        RealCluster(kube_bin, directory / "cluster", etcd.endpoint) as cluster,
    ):
        cluster.wait(lambda: bool(cluster.get("clusterrole", "view")["rules"]))
        yield cluster


def a_replica(workload: str, number: int, namespace: str, requests: dict[str, str]) -> Object:
    pod = a_pod(f"{workload}-{number}", namespace, requests)
    pod["spec"]["containers"][0]["resources"]["limits"] = requests
    # The garbage collector leaves alone what a kind owns that it does not know.
    owner = {"apiVersion": "example.com/v1", "kind": "StatefulSet", "name": workload, "uid": "1"}
    pod["metadata"] |= {"ownerReferences": [owner | {"controller": True}], "labels": {"app": workload}}
    return pod


def contents(namespace: str, sums: Counter[str]) -> Iterator[tuple[str, Object, Object | None]]:
    """Yields the collection, the object and the status of all that is in a namespace, and adds it to `sums`."""
    pick = random.Random(namespace)
    core = f"/api/v1/namespaces/{namespace}"
    for workload in ("api", "worker", "cache", "report"):
        cpus = pick.randint(1, 4)
        memory = pick.choice((1, 2, 8))
        gpus = {GPUS[namespace]: "2"} if namespace in GPUS and workload == "worker" else {}
        phase = "Succeeded" if workload == "report" else "Running"
        for number in range(pick.randint(2, 8)):
            requests = {"cpu": str(cpus), "memory": f"{memory}Gi", **gpus}
            status = {"phase": phase, "startTime": "2026-01-01T00:00:00Z"}
            yield f"{core}/pods", a_replica(workload, number, namespace, requests), status
            if phase == "Running":
                sums.update(pods=1, cpus=cpus, memory=memory, gpus=2 * len(gpus))
    for number in range(pick.randint(1, 3)):
        size = pick.choice((10, 50, 500))
        spec: Object = {"accessModes": ["ReadWriteOnce"], "storageClassName": "fast"}
        spec["resources"] = {"requests": {"storage": f"{size}Gi"}}
        claim = a_core("PersistentVolumeClaim", f"disk-{number}", namespace, spec=spec)
        yield f"{core}/persistentvolumeclaims", claim, None
        sums.update(volumes=size)
    if namespace.startswith("speech"):
        request = {"name": "gpus", "exactly": {"deviceClassName": "gpu.nvidia.com", "count": 3}}
        claim = a_core("ResourceClaim", "train", namespace, spec={"devices": {"requests": [request]}})
        path = f"/apis/resource.k8s.io/v1/namespaces/{namespace}/resourceclaims"
        yield path, claim | {"apiVersion": "resource.k8s.io/v1"}, None
        sums.update(gpus=3, waiting=3)


async def fill(cluster: RealCluster) -> Sums:
    """Creates about 300 pods and their volumes and devices, and returns what they request."""
    sums: Sums = defaultdict(Counter)

    async def fill_one(namespace: str) -> None:
        account = a_core("ServiceAccount", "default", namespace)
        for path, obj, status in (
            ("/api/v1/namespaces", a_core("Namespace", namespace), None),
            (f"/api/v1/namespaces/{namespace}/serviceaccounts", account, None),
            *contents(namespace, sums[namespace]),
        ):
            async with session.post(path, json=obj) as response:
                assert response.status in (201, 409), await response.text()
            if status:
                path = f"{path}/{obj['metadata']['name']}/status"
                merge = {"Content-Type": "application/merge-patch+json"}
                async with session.patch(path, json={"status": status}, headers=merge) as response:
                    assert response.status == 200, await response.text()

    async with cluster.session() as session:
        await asyncio.gather(*map(fill_one, NAMESPACES))
    return sums


def a_viewer(cluster: RealCluster, role: str = "view") -> Path:
    """Returns the kubeconfig of a user who has only this ClusterRole."""
    binding = ("clusterrolebinding", f"only-{role}", f"--clusterrole={role}", f"--user={role}")
    cluster.kubectl("create", *binding)
    config = cluster.kubeconfig(role, cluster.users.client(role))
    may = ("auth", "can-i", "list", "pods", "-A")
    cluster.wait(lambda: cluster.kubectl(*may, config=config, check=False).returncode == 0)
    return config


def hourly(sums: Counter[str]) -> Decimal:
    return sum((sums[name] * Decimal(price) for name, price in PRICES.items()), Decimal())


def running(sums: Counter[str]) -> Decimal:
    """Returns the cost per hour of what runs. Nothing here binds volumes or allocates devices."""
    return hourly(sums - Counter(volumes=sums["volumes"], gpus=sums["waiting"]))


def rounded(amount: Decimal, unit: str = "0.01") -> Decimal:
    return amount.quantize(Decimal(unit), ROUND_HALF_UP)


def numbers(text: str) -> list[Decimal]:
    return [Decimal(number.replace(",", "")) for number in re.findall(r"\d[\d,.]*", text)]


def check_page(address: str, sums: Sums, total: Counter[str]) -> None:
    page = Reader(address.partition("/?")[0], "", address)
    start = page.text()
    rate = running(total)
    assert "The prices are examples" in text_of(page.page)
    assert numbers(page.text("hourly")) == [rounded(rate)]
    assert abs(numbers(page.text("monthly"))[0] - rate * 730) <= Decimal("0.5")
    (everything,) = page.rows()
    titles = ("GPUs (requests.amd.com/gpu)", "GPUs (requests.nvidia.com/gpu)", "CPUs", "Memory")
    figures = (numbers(everything[title]) for title in titles)
    amd, nvidia, cpus, memory = (used - sum(pending) for used, *pending in figures)
    assert [amd + nvidia, cpus, memory] == [total["gpus"] - total["waiting"], total["cpus"], total["memory"]]
    assert "%" not in start
    assert "enforced" not in start

    page.press("Usage")
    columns = ("CPUs", "GPUs", "Pending GPUs", "Memory", "Pending storage")
    rows = {row["Namespace"]: row for row in page.rows()[: len(sums)]}
    for name, own in sums.items():
        gpus = own["gpus"] - own["waiting"]
        shown = [sum(numbers(rows[name][title])) for title in columns]
        assert shown == [own["cpus"], gpus, own["waiting"], own["memory"], own["volumes"]]
        # A row can be rounded either way, so that the rows add up to the total.
        assert abs(sum(numbers(rows[name]["Cost"])) - running(own)) < Decimal("0.01")
    costs = [numbers(row["Cost"]) for row in rows.values()]
    assert costs == sorted(costs, reverse=True)

    page.press("speech-dev")
    page.press("Namespace details")
    assert "CPUs {cpus} Memory {memory:,} GiB".format_map(sums["speech-dev"]) in page.text("summary")


def test_one_command_shows_what_a_cluster_requests(
    own_cluster: RealCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = own_cluster
    sums = asyncio.run(fill(own_cluster))
    total = sum(sums.values(), Counter[str]())
    ranked = sorted(sums, key=lambda name: (-running(sums[name]), name))
    monkeypatch.setenv("KUBECONFIG", str(a_viewer(cluster)))
    lay_out_clone(tmp_path)

    with running_demo(tmp_path, shlex.split(example("docs/tasks/start.md", "observe"), comments=True)) as run:
        assert "Not counted" not in run.output
        assert "The prices are examples" in run.output
        table = run.output.partition("NAMESPACE")[2].splitlines()[1:14]
        *rows, whole, pending = table
        assert [line.split()[0] for line in rows[:10]] == ranked[:10]
        # No volume is bound and no device is allocated, so they are pending.
        amounts = [total["pods"], total["cpus"], total["memory"], total["gpus"] - total["waiting"], 0]
        assert numbers(whole) == [*amounts, rounded(running(total) * 730)]
        columns = zip(*(numbers(line)[-6:] for line in rows), strict=True)
        assert list(map(sum, columns)) == numbers(whole)
        assert {total["waiting"], total["volumes"]} <= set(numbers(pending))
        check_page(run.address, sums, total)

        # The cluster's labels select, and a device of a new kind counts, also if they come later.
        quota = a_quota(name="blue", namespace="observed")
        quota["spec"] = {"scope": "shared", "metrics": {}}
        quota["spec"]["namespaceSelector"] = {"matchLabels": {"team": "blue"}}
        cluster.kubectl("create", "-f", "-", config=run.kubeconfig, stdin=encode(quota))
        cluster.kubectl("label", "namespace", "shop-dev", "team=blue")
        cluster.apply(a_replica("late", 0, "shop-dev", {"example.com/fpga": "5"}))

        def selected() -> dict[str, str | None]:
            path = "/apis/garden.sapcloud.io/v1beta1/namespaces/observed/quotas/blue/usage"
            report = cluster.kubectl("get", "--raw", path, config=run.kubeconfig).stdout
            entries = decode_json(report).value["items"][0]["rows"]
            return {entry["name"]: entry["used"].get("requests.example.com/fpga") for entry in entries}

        cluster.wait(lambda: selected() == {"shop-dev": "5"})

        run.process.terminate()
        assert "docs/tasks/install.md" in run.process.communicate(timeout=60)[0]
    assert run.process.returncode == 0
    assert not run.kubeconfig.parent.exists()


def test_a_stop_before_the_suggestions_are_written_is_a_failure(own_cluster: RealCluster, tmp_path: Path) -> None:
    file = tmp_path / "quotas.yaml"
    command = [sys.executable, "-m", "quotaapi", "observe", f"--kubeconfig={own_cluster.admin}", f"--suggest={file}"]
    # A full pipe holds the command at its first line of output, so that the signal can't come too late.
    reader, writer = os.pipe()
    os.write(writer, bytes(fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)))
    with TemporaryDirectory() as temporary, open(reader, "rb") as output:
        environment = os.environ | {"TMPDIR": temporary}
        with subprocess.Popen(command, stdout=writer, stderr=subprocess.PIPE, text=True, env=environment) as process:
            os.close(writer)
            try:
                # The command handles signals before it creates its directory.
                wait_until(lambda: any(Path(temporary).glob("quotaapi-*")))
            finally:
                process.terminate()
                output.read()
            _, errors = process.communicate(timeout=120)

    assert (process.returncode, file.exists()) == (1, False), errors
    assert mentions(errors, file)


async def test_what_may_not_be_read_is_left_out_or_refused(own_cluster: RealCluster) -> None:
    async def look(kubeconfig: Path) -> tuple[dict[str, str], list[str]]:
        client = await KubeClient.connect(kubeconfig, time.monotonic)
        try:
            return await readable(client)
        finally:
            await client.close()

    cluster = own_cluster
    rules = [
        {"apiGroups": [""], "resources": ["namespaces", "pods"], "verbs": ["list", "watch"]},
        {"apiGroups": [""], "resources": ["persistentvolumeclaims"], "verbs": ["list"]},
    ]
    role = a_core("ClusterRole", "pods", rules=rules)
    cluster.apply(role | {"apiVersion": "rbac.authorization.k8s.io/v1"})
    versions, (volumes, devices) = await look(a_viewer(cluster, "pods"))
    assert versions == {"pods": "v1"}
    assert mentions(volumes, "Not counted", "volumes", "list", "watch")
    assert mentions(devices, "Not counted", "DRA claims", "list", "watch")

    with pytest.raises(ClusterAccessError, match="ClusterRole view"):
        await look(cluster.kubeconfig("stranger", cluster.users.client("stranger")))
    expired = cluster.kubeconfig("expired", token="expired")
    with pytest.raises(ClusterAccessError, match=r"credentials.*expired"):
        await look(expired)

    command = [sys.executable, "-m", "quotaapi", "observe", f"--kubeconfig={expired}"]
    command.append("--server=https://127.0.0.1:1")
    done = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True)
    assert done.returncode == 1
    assert re.fullmatch(r"quotaapi observe: cannot read the cluster at \S+: .*\n", done.stderr)
