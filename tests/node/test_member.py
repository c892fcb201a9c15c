"""The node's cluster joins a hub by the guide "Meter several clusters", so that its meters are the chart's pods."""

import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.helpers.facts import mentions
from tests.helpers.kubernetes.clusters_guide import commands
from tests.helpers.server.process import ROOT
from tests.node.installation import Team, our_pods, pod_spec, uninstall, wait_until_removed
from tests.node.node import BUSYBOX, Node, until

pytestmark = [pytest.mark.node, pytest.mark.exhaustive, pytest.mark.timeout(1800)]

VALUES = """
meter: {evict: true}
monitoring: {enabled: true, prometheusOperator: false}
"""

Shell = Callable[[str], subprocess.CompletedProcess[str]]


@pytest.fixture
def shell(bare_node: Node, tmp_path: Path) -> Iterator[Shell]:
    """Runs commands with the contexts `hub` and `east`. The second is the node's cluster, without quotaapi."""

    def attempt(script: str) -> subprocess.CompletedProcess[str]:
        setup = f"export PATH={Path(sys.executable).parent}:$PATH KUBECONFIG={tmp_path}/config\n"
        return bare_node.attempt("bash", "-ec", setup + script.replace("busybox", BUSYBOX), cwd=tmp_path)

    uninstall(bare_node)
    (tmp_path / "hack").symlink_to(ROOT / "hack")
    (tmp_path / "east-values.yaml").write_text(VALUES)
    address = bare_node.get("node/node")["status"]["addresses"][0]["address"]
    command = bare_node.command(sys.executable, "-m", "tests.node.hub", str(tmp_path), address)
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as hub:
        assert hub.stdout is not None
        assert hub.stdout.readline() == "ready\n"
        yield attempt
    uninstall(bare_node)
    bare_node.kubectl("delete", "namespace", "maps", "--wait=false", "--ignore-not-found")


def run(shell: Shell, *scripts: str) -> None:
    for script in scripts:
        done = shell(script)
        print(f"$ {script}\n{done.stdout}{done.stderr}")  # noqa: T201 -- pytest shows it if the test has failed
        assert done.returncode == 0


def refusals_while_rotating(node: Node, shell: Shell) -> list[str]:
    """Rotates the token while creating pods, and returns the errors of those that were refused."""
    team = Team(node, "maps")
    old = our_pods(node).keys()
    attempts: list[subprocess.CompletedProcess[str]] = []
    with ThreadPoolExecutor() as pool:
        rotation = pool.submit(run, shell, commands("join"), commands("revoke"))
        while not rotation.done() or (not rotation.exception() and old & our_pods(node).keys()):
            attempts.append(team.create_pod(f"pod-{len(attempts)}", pod_spec(schedulerName="none")))
        rotation.result()
    print(f"{len(attempts)} pods were created during the rotation")  # noqa: T201
    return [attempt.stderr for attempt in attempts if attempt.returncode]


def test_a_member_joins_rotates_its_token_and_leaves(bare_node: Node, shell: Shell) -> None:
    run(shell, *map(commands, ("join", "ready", "quota", "pods")))
    assert len(our_pods(bare_node)) == 2
    until(Team(bare_node, "maps").phases, ["Running"])
    assert mentions(shell(commands("refused")).stderr, "exceeded quota", "default/maps")
    run(shell, f"! {commands('refused')}", commands("check"))

    run(shell, """kubectl --context hub patch squota maps --type=merge -p '{"spec": {"metrics": {"pods": "1M"}}}'""")
    assert refusals_while_rotating(bare_node, shell) == []

    run(shell, commands("revoke-all"))
    until(lambda: mentions(shell("quotaapi doctor --context east").stdout, "quotaapi join east"))
    revoked = our_pods(bare_node).keys()
    run(shell, "! quotaapi doctor --context east", commands("join"))
    # Helm doesn't wait for the old replicas, which answer on open connections while they shut down.
    until(lambda: revoked.isdisjoint(our_pods(bare_node)))
    run(shell, commands("refused"))

    run(shell, commands("uninstall"))
    wait_until_removed(bare_node)
    reported = shell("kubectl --context hub get meteredcluster east -o jsonpath={.status.meters}")
    assert (reported.returncode, reported.stdout) == (0, "")
    run(shell, commands("leave"))
    assert shell("kubectl --context hub get quotaclaims -A -o name").stdout.count("\n") == 1
