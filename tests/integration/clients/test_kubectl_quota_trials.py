"""What the plugin and the metrics tell a sponsor and the members of a trial program."""

import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import pytest

from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.garden.v1beta1.register import BY_KIND
from apis.meta.types.times import format_rfc3339
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot, a_worker
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.python_process import python

NOW = datetime.now(UTC).replace(microsecond=0)
HOURS = {"d": 200, "a": 52, "c": 100, "b": 76}
"""When each of Ann's clusters expires."""


def create(server: ServerProcess, *objects: dict) -> None:
    for obj in objects:
        namespace = obj["metadata"].get("namespace")
        path = (f"namespaces/{namespace}/" if namespace else "") + BY_KIND[obj["kind"]].plural
        server.request("POST", path, obj).raise_for_status()


@pytest.fixture(scope="module")
def trials(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """Five projects, of which three use 80% of their CPUs, and one has a GPU although the limit has become 0."""
    with ServerProcess(tmp_path_factory.mktemp("server") / "data") as server:
        share = a_quota(name="share", scope="project", metrics={"cpu": "10", "gpu": "1"}, days=14)
        create(server, a_profile(), share, a_quota(name="total", metrics={"cpu": "100"}, days=10))
        for project in ("ann", "bob", "cy", "di", "eve"):
            create(server, a_binding(namespace=project, quotas=["total", "share"]))
        for name, hours in HOURS.items():
            shoot = a_shoot(name, namespace="ann")
            shoot["metadata"]["annotations"] = {EXPIRATION: format_rfc3339(NOW + timedelta(hours=hours))}
            create(server, shoot)
        create(server, a_shoot("x", 4, namespace="bob"), a_shoot("x", 4, namespace="di"))
        create(server, a_shoot("x", namespace="eve", workers=[a_worker(machine="gpu")]))
        stored = server.request("GET", "namespaces/garden-trial/quotas/share").json()
        stored["spec"]["metrics"]["gpu"] = "0"
        server.request("PUT", "namespaces/garden-trial/quotas/share", stored).raise_for_status()
        yield server


def quota(server: ServerProcess, *arguments: str) -> list[str]:
    kubeconfig = f"--kubeconfig={server.data_dir / 'admin.kubeconfig'}"
    done = python.run("-m", "quotaapi.cli.kubectl_quota", *arguments, kubeconfig)
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()


def test_a_member_sees_the_next_expirations(trials: ServerProcess) -> None:
    lines = quota(trials, "-n", "ann")

    named = [found.groups() for line in lines if (found := re.match(r"The cluster (\w+) .* (in \d+ \w+)", line))]
    assert named == [("a", "in 2 days"), ("b", "in 3 days"), ("c", "in 4 days")]
    advice = re.search(r"`kubectl quota (expiring .*)`", lines[-1])[1]
    assert [line.split()[0] for line in quota(trials, *advice.split())[1:5]] == [f"ann/{name}" for name in "abcd"]
    assert not any("deleted" in line for line in quota(trials, "-n", "cy"))


def test_each_namespace_has_one_series_for_each_quota_with_its_next_expiration(trials: ServerProcess) -> None:
    pattern = r"^quotaapi_shoot_next_expiration_timestamp_seconds\{(.*)\} (\S+)$"
    series = dict(re.findall(pattern, trials.request("GET", "/metrics").text, re.MULTILINE))

    labels = 'quota="{}",quota_namespace="garden-trial",workload_namespace="{}"'.format
    assert series.keys() == {labels(name, own) for name in ("share", "total") for own in ("ann", "bob", "di", "eve")}
    assert float(series[labels("share", "ann")]) == (NOW + timedelta(hours=52)).timestamp()


def test_the_sponsor_sees_the_projects_ranked_by_their_usage(trials: ServerProcess) -> None:
    rows = [re.split(r"\s{2,}", line) for line in quota(trials, "show", "garden-trial/share")]

    assert rows[rows.index(["NAMESPACE", "USED", "HIGHEST USAGE"]) + 1 :] == [
        ["eve", "over", "1 of 0 GPUs"],
        ["ann", "80%", "8 of 10 CPUs"],
        ["bob", "80%", "8 of 10 CPUs"],
        ["di", "80%", "8 of 10 CPUs"],
        ["cy", "0%", "0 of 10 CPUs"],
    ]
    assert not any("100%" in row for row in rows)
