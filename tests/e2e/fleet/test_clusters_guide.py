"""Follows the guide "Meter several clusters" with two real kube-apiservers. `tests/node` repeats it with real pods."""

import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.clusters_guide import commands, write_contexts
from tests.helpers.kubernetes.fleet import Fleet, Member
from tests.helpers.kubernetes.metering import Metering
from tests.helpers.objects.builders import a_meter
from tests.helpers.server.process import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]


@dataclass(frozen=True)
class Reader:
    """Someone who follows the guide in `folder`, with the contexts `hub` and `east`."""

    hub: RealCluster
    east: Member
    folder: Path

    def attempt(self, script: str) -> subprocess.CompletedProcess[str]:
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        environment = {**os.environ, "PATH": path, "HOME": str(self.folder), "KUBECONFIG": str(self.folder / "config")}
        # Without a kubelet, Helm would wait forever.
        command = ["bash", "-ec", script.replace(" --wait", "")]
        return subprocess.run(
            command, cwd=self.folder, env=environment, capture_output=True, text=True, timeout=300, check=False
        )

    def follow(self, *examples: str) -> None:
        for name in examples:
            done = self.attempt(commands(name))
            assert done.returncode == 0, done.stderr

    def until_told(self, *facts: str) -> None:
        """Tries the guide's third pod in dry runs, until the error or the warning mentions the facts."""
        answers = []

        def is_told() -> bool:
            answers.append(self.attempt(commands("refused").replace(" -- ", " --dry-run=server -- ")).stderr)
            return mentions(answers[-1], *facts)

        try:
            self.hub.wait(is_told)
        except AssertionError as error:
            error.add_note(answers[-1])
            raise

    def charges(self) -> dict[str, str]:
        """Returns the hub namespace to which each of the member's pods is charged."""
        claims = self.hub.get("quotaclaims", "-A", "--field-selector=spec.objectRef.cluster=east")["items"]
        return {claim["spec"]["objectRef"]["name"]: claim["metadata"]["namespace"] for claim in claims}


@pytest.fixture
def reader(metering: Metering, fleet: Fleet, tmp_path: Path) -> Iterator[Reader]:
    hub = fleet.hub
    metering.start("--reservation-timeout=5s")
    metering.enforce(a_meter(namespaceSelector={"matchLabels": {"quota.garden.sapcloud.io/metered": "true"}}))
    east = fleet.new_cluster("east")
    (tmp_path / "hack").symlink_to(ROOT / "hack")
    (tmp_path / "east-values.yaml").touch()
    write_contexts(tmp_path / "config", {"hub": hub.admin, "east": east.cluster.admin}, {"server": east.hub_url})
    yield Reader(hub, east, tmp_path)
    fleet.close()  # The member's claims would keep the hub's namespaces from being deleted.
    hub.kubectl("delete", "namespaces,squota", "maps", "maps-east", "--namespace=default", "--ignore-not-found")


def test_a_member_joins_shares_a_quota_and_leaves(reader: Reader) -> None:
    east = reader.east
    reader.follow("join")
    east.roll_out()
    reader.follow("ready", "quota", "pods")

    assert mentions(reader.attempt(commands("refused")).stderr, "exceeded quota", "default/maps", east.hub_url)

    reader.follow("per-cluster")
    reader.until_told("default/maps-east", "-n maps-east")
    east.cluster.kubectl("create", "rolebinding", "ada", "--namespace=maps", "--clusterrole=edit", "--user=ada")
    for command in ("", "request more --metric pods=1 --reason=training"):
        lost = reader.attempt(f"kubectl quota {command} --context=east --as=ada -n maps")
        assert lost.returncode == 1
        assert mentions(lost.stderr, east.hub_url, "-n maps-east")

    assert mentions(east.install("meter: {replicas: 3}").stderr, "values file", "quotaapi join")
    assert mentions(east.install("meter: {cluster: west}", "--reuse-values").stderr, "west", "east", "--kube-context")

    assert mentions(reader.attempt("quotaapi ui --context=east").stderr, east.hub_url, "--context")

    reader.follow("uninstall")
    assert east.meters[0].stop() == 0
    assert reader.charges() == {}
    assert "meters" not in reader.hub.get("meteredcluster/east")["status"]
    reader.follow("leave")
    assert b"east" not in reader.hub.kubectl("get", "serviceaccounts,clusterroles", "-n", "quotaapi").stdout


@pytest.mark.exhaustive
def test_a_member_from_git_says_why_it_is_cut_off_and_recovers(reader: Reader) -> None:
    east = reader.east
    reader.follow("secret")
    assert east.install(commands("values"), f"--set=hub.url={east.hub_url}").returncode == 0
    east.roll_out()
    (meter,) = east.meters
    reader.follow("ready", "quota", "pods")

    east.partition()
    reader.until_told(east.hub_url, "cannot be reached")
    meter.kill9()
    meter.launch()
    reader.until_told("failed calling webhook", east.hub_url, "cannot be reached")
    east.reconnect()
    reader.until_told("exceeded quota")

    reader.follow("revoke-all")
    reader.until_told(east.hub_url, "quotaapi join east")
    reader.hub.wait(lambda: not meter.is_ready())
    east.credential.write_text(reader.attempt("quotaapi join east --context=hub --output=kubeconfig").stdout)
    reader.until_told("exceeded quota")
    meter.wait_ready()

    reader.follow("retire")
    assert reader.charges() == {}
    reader.until_told("MeteredCluster", "east")
    reader.attempt("quotaapi join east --context=hub")
    reader.hub.wait(lambda: reader.charges() == {"second": "maps"})

    reader.follow("warn")
    reader.until_told("Warning", "exceeded quota")

    east.partition()
    reader.follow("uninstall")
    assert meter.stop() == 1
    assert reader.charges() == {"second": "maps"}
