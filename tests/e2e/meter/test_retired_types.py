"""With the catalog's Meter for today's Gardener, retiring a machine type doesn't freeze the Shoots that use it."""

from collections.abc import Iterator

import pytest
import yaml

from apis.meta.encoding.codec import encode
from apis.meta.unstructured import at
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import Metering, a_definition, entries_for
from tests.helpers.server.process import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

METER = "stems.example.com"


@pytest.fixture
def spec(cluster: RealCluster) -> Iterator[Object]:
    """The Meter's spec, for resources with other names. In kubectl, Gardener's own names would hide our kinds."""
    text = (ROOT / "hack/meter-catalog/gardener.yaml").read_text()
    text = text.replace("core.gardener.cloud/v1beta1", "example.com/v1").replace("cloudprofiles", "soils")
    shipped = next(yaml.safe_load_all(text))["spec"]
    plurals = ("stems", "soils", "namespacedsoils")
    names = [f"crd/{plural}.example.com" for plural in plurals]
    cluster.apply(*map(a_definition, plurals))
    cluster.kubectl("wait", "--for=condition=Established", *names)
    yield {field: shipped[field] for field in ("references", "variables", "charges", "pausedIf")}
    cluster.kubectl("delete", *names, "--wait=false")


def test_a_shoot_with_a_retired_type_upgrades_hibernates_and_needs_budget_to_wake(
    spec: Object, cluster: RealCluster, metering: Metering
) -> None:
    team = metering.team({"cpu": "4"})
    (namespace,) = team.namespaces
    common = {"apiVersion": "example.com/v1", "metadata": {"namespace": namespace, "name": team.name}}
    worker = {"name": "pool", "machine": {"type": "old"}, "maximum": 2, "volume": {"size": "20Gi"}}

    def patch(kind: str, **changes: object) -> str:
        """Returns the error, or an empty string."""
        body = encode(changes).decode()
        done = cluster.kubectl("patch", kind, team.name, "-n", namespace, "--type=merge", "-p", body, check=False)
        return done.stderr.decode() if done.returncode else ""

    def wait_running(cpus: str | None) -> None:
        cluster.wait(lambda: [at(claim, "status", "running", "cpu") for claim in team.claims()] == [cpus])
        assert team.used()["cpu"] == "4"

    metering.start("--reservation-timeout=2s")
    metering.enforce(team.meter(METER, **spec))
    cluster.apply(
        common | {"kind": "Soil", "spec": {"machineTypes": [{"name": "old", "cpu": "2", "memory": "8Gi"}]}},
        common | {"kind": "Stem", "spec": {"cloudProfileName": team.name, "provider": {"workers": [worker]}}},
    )
    wait_running("4")
    assert patch("squota", spec={"budget": {"metrics": {"cpu": "1n"}}}) == ""
    assert patch("soil", spec={"machineTypes": []}) == ""
    cluster.wait(lambda: entries_for(cluster, cluster.get("meters", METER))[0].get("unpricedObjects") == 1)

    assert patch("stem", spec={"kubernetes": {"version": "1.34.0"}}) == ""
    assert "cannot be priced" in patch("stem", spec={"provider": {"workers": [worker | {"maximum": 3}]}})
    assert patch("stem", spec={"hibernation": {"enabled": True}}, status={"hibernated": True}) == ""
    wait_running(None)

    assert mentions(patch("stem", spec={"hibernation": {"enabled": False}}), "budget", "cpu")
    assert patch("squota", spec={"budget": {"metrics": {"cpu": "100"}}}) == ""
    assert patch("stem", spec={"hibernation": {"enabled": False}}) == ""
    wait_running("4")

    assert patch("stem", metadata={"finalizers": ["example.com/stay"]}) == ""
    cluster.kubectl("delete", "stem", team.name, "-n", namespace, "--wait=false")
    assert "cannot be priced" in patch("stem", spec={"provider": {"workers": [worker | {"maximum": 292}]}})
    assert patch("stem", metadata={"finalizers": None}) == ""
    cluster.wait(lambda: not team.claims())
