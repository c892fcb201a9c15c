"""The guide's command for closing a program postpones no cluster, and none outlives the last day."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest

from apis.garden.v1beta1.gardener.shoot import EXPIRATION, SPENT_BUDGETS
from apis.meta.encoding import codec
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from tests.helpers.clients.api import have
from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.process import ROOT, ServerProcess
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import installed
from tests.helpers.waiting import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.usefixtures("kubectl_minor")]

LAST = "2096-06-10T23:59:59Z"


def day(month: int, number: int) -> datetime:
    """The year is far ahead, because the script refuses a day that has passed on the real clock."""
    return datetime(2096, month, number, tzinfo=UTC)


@pytest.fixture
def clock(tmp_path: Path) -> SetClock:
    return SetClock(tmp_path / "clock", day(5, 27))


@pytest.fixture
def server(clock: SetClock, tmp_path: Path) -> Iterator[ServerProcess]:
    with running_etcd(tmp_path / "etcd") as etcd, clock.server(tmp_path / "data", etcd.endpoint) as process:
        yield process


def close(kubeconfig: Path, home: Path, last_day: str, scope: str = "-A") -> subprocess.CompletedProcess[str]:
    command = example("docs/gardener/trials.md", "give-notice").replace(
        "2036-06-30 -n garden-green", f"{last_day} {scope}"
    )
    environment = os.environ | {
        "HOME": str(home),
        "KUBECONFIG": str(kubeconfig),
        "PATH": f"{home / 'bin'}:{Path(sys.executable).parent}:{os.environ['PATH']}",
    }
    return subprocess.run(
        ["bash", "-c", command], env=environment, cwd=ROOT, capture_output=True, text=True, timeout=300, check=False
    )


def annotations(server: ServerProcess) -> dict[str, Object]:
    shoots = server.request("GET", "shoots").json()["items"]
    return {shoot["metadata"]["name"]: dict_at(shoot, "metadata", "annotations") for shoot in shoots}


def dates(server: ServerProcess) -> dict[str, str | None]:
    return {name: own.get(EXPIRATION) for name, own in annotations(server).items()}


def set_date(server: ServerProcess, namespace: str, name: str, time: str) -> None:
    path = f"namespaces/{namespace}/shoots/{name}"
    shoot = server.request("GET", path).json()
    shoot["metadata"]["annotations"][EXPIRATION] = time
    server.request("PUT", path, shoot).raise_for_status()


def start_program(server: ServerProcess, clock: SetClock) -> None:
    """The budget of `red` is spent, and the sponsor has postponed its deadlines until after it renews on 1 June."""
    tight = a_quota(name="tight", scope="project", days=28)
    tight["spec"]["budget"] = {"metrics": {"shoots": "40"}, "period": "Month", "whenSpent": "Expire"}
    have(
        server.request,
        *(a_profile(), tight, a_quota(name="share", scope="project", days=28), a_quota(name="total")),
        a_binding(namespace="red", quotas=["tight"], secret="trial-account"),
        a_binding(namespace="blue", quotas=["share"], secret="trial-account"),
        a_binding(namespace="blue", kind="PrivateSecretBinding", secret="trial-account"),
        a_binding(namespace="green", kind="SecretBinding", quotas=["total"], secret="trial-account"),
        *(a_shoot(name, namespace="red") for name in ("spent", "spent-late")),
        *(a_shoot(name, namespace="blue") for name in ("early", "late")),
        a_shoot("private", namespace="blue", binding_kind="PrivateSecretBinding"),
        a_shoot("endless", namespace="green", binding_kind="SecretBinding"),
    )
    set_date(server, "blue", "early", "2096-06-11T01:00:00+09:00")
    clock.set(day(5, 28))
    wait_until(lambda: all(SPENT_BUDGETS in annotations(server)[name] for name in ("spent", "spent-late")))
    set_date(server, "red", "spent", "2096-06-03T00:00:00Z")
    set_date(server, "red", "spent-late", "2096-06-20T00:00:00Z")


def test_no_cluster_is_postponed_or_outlives_the_last_day(
    server: ServerProcess, clock: SetClock, tmp_path: Path
) -> None:
    start_program(server, clock)
    mistakes = ((("2020-06-10",), "has passed"), (("10.06.2096",), "YYYY-MM-DD"), ((LAST[:10], "-n ''"), "empty"))
    for mistake, fact in mistakes:
        assert mentions(close(server.data_dir / "admin.kubeconfig", tmp_path, *mistake).stderr, fact)
    assert "deletionTimestamp" not in server.request("GET", "crosssecretbindings").text

    for last_day in (LAST[:10], "2096-06-15"):
        done = close(server.data_dir / "admin.kubeconfig", tmp_path, last_day)
        assert done.returncode == 0, done.stderr
    assert mentions(done.stdout, "blue/late", LAST, "kubectl quota extend")

    expected = {
        "early": "2096-06-11T01:00:00+09:00",
        "late": LAST,
        "endless": LAST,
        "private": None,
        "spent": "2096-06-02T23:59:59Z",
        "spent-late": LAST,
    }
    assert dates(server) == expected
    clock.set(day(6, 1))
    wait_until(lambda: not any(SPENT_BUDGETS in own for own in annotations(server).values()))
    assert dates(server) == expected
    clock.set(day(6, 11))
    wait_until(lambda: dates(server) == {"private": None})


def test_it_warns_of_a_binding_whose_members_can_still_postpone(server: ServerProcess, tmp_path: Path) -> None:
    have(
        server.request,
        a_profile(),
        a_binding(namespace="green", kind="SecretBinding", secret="trial-account"),
        a_shoot(namespace="green", binding_kind="SecretBinding"),
    )

    done = close(server.data_dir / "admin.kubeconfig", tmp_path, LAST[:10])

    assert mentions(done.stderr, "green/binding", "no quota", "postpone")
    assert (done.returncode, dates(server)) == (0, {"shoot": LAST})


def after_each_read(home: Path, commands: str) -> None:
    """Wraps the script's kubectl, so that the Shoots that it reads have already changed when it gets them.

    The shell `commands` make those changes. They find the Shoots in the file `$READ`.
    """
    wrapper = home / "bin/kubectl"
    wrapper.parent.mkdir()
    wrapper.write_text(f"""#!/bin/bash
        PATH={Path(str(shutil.which("kubectl"))).parent}:$PATH
        READ={home}/read.json
        [ "$1 $2" = "get shoots" ] || exec kubectl "$@"
        kubectl "$@" >$READ || exit
        {{ {commands}; }} &>/dev/null
        cat $READ
    """)
    wrapper.chmod(0o755)


def have_clusters(server: ServerProcess, *names: str) -> None:
    binding = a_binding(quotas=["quota"], secret="trial-account")
    have(server.request, a_profile(), a_quota(days=28, metrics={"cpu": "1000"}), binding, *map(a_shoot, names))


def test_one_run_moves_all_clusters_of_a_busy_provisioner(server: ServerProcess, tmp_path: Path) -> None:
    names = [f"busy-{number}" for number in range(40)]
    have_clusters(server, *names)
    status = """'{"status": {"observedGeneration": '$$'}}'"""
    progress = """'{"metadata": {"annotations": {"example.com/progress": "'$$'"}}}'"""
    patch = "kubectl patch -f $READ --type=merge"
    after_each_read(tmp_path, f"{patch} --subresource=status -p {status}; {patch} -p {progress}")

    done = close(server.data_dir / "admin.kubeconfig", tmp_path, LAST[:10])

    assert dates(server) == dict.fromkeys(names, LAST)
    assert done.returncode == 0, done.stderr
    assert all("example.com/progress" in own for own in annotations(server).values())
    assert "remove the annotation" not in done.stdout + done.stderr


def test_a_date_that_changes_during_the_run_is_judged_again(server: ServerProcess, tmp_path: Path) -> None:
    have_clusters(server, "earlier", "later", "deleted")
    changed = {"earlier": "2096-06-01T00:00:00Z", "later": "2096-07-01T00:00:00Z"}
    edits = [f"annotate --overwrite shoot {name} {EXPIRATION}={time}" for name, time in changed.items()]
    after_each_read(tmp_path, "; ".join(f"kubectl -n garden-dev {edit}" for edit in (*edits, "delete shoot deleted")))

    done = close(server.data_dir / "admin.kubeconfig", tmp_path, LAST[:10])

    assert dates(server) == {"earlier": changed["earlier"], "later": LAST}
    assert done.returncode == 0, done.stderr


def test_a_project_whose_binding_stays_keeps_its_dates(tmp_path: Path, clock: SetClock) -> None:
    with installed(tmp_path, program=clock.program()) as site:
        site.have(
            a_profile(), a_quota(), a_binding(namespace="blue", secret="trial-account"), a_shoot(namespace="blue")
        )
        server = site.cluster.server
        member = {"token": site.user("edit@blue")}
        cluster = {"server": server.url, "certificate-authority": str(server.authorities.serving.path)}
        config = {
            "clusters": [{"name": "site", "cluster": cluster}],
            "users": [{"name": "member", "user": member}],
            "contexts": [{"name": "site", "context": {"cluster": "site", "user": "member"}}],
            "current-context": "site",
        }
        (tmp_path / "member").write_bytes(codec.encode(config))

        done = close(tmp_path / "member", tmp_path, LAST[:10], "-n blue")

        assert mentions(done.stderr, "Forbidden", "incomplete")
        assert LAST not in site.api("GET", "namespaces/blue/shoots/shoot").text
