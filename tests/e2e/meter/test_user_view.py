"""What the users of a metered cluster see: refusals, warnings, usage and the status of Meters."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from apis.garden.v1beta1.metering.meter_status import ready_condition
from apis.meta.encoding.codec import encode
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import Team, a_definition, entries_for
from tests.helpers.objects.builders import a_core, a_pod

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

HERDS = "herds.example.com"
SEATS = "example.com/seats"


def create(cluster: RealCluster, obj: Object, *flags: str) -> str:
    """Returns what kubectl complains of."""
    return cluster.kubectl("create", "-f", "-", *flags, stdin=encode(obj), check=False).stderr.decode()


def attempt(cluster: RealCluster, team: Team, *arguments: str) -> str:
    return cluster.kubectl("-n", team.namespaces[0], *arguments, check=False).stderr.decode()


def wait_used(team: Team, metric: str, amount: str) -> None:
    team.cluster.wait(lambda: team.used()[metric] == amount)


def entry(cluster: RealCluster, name: str) -> Object:
    return next(iter(entries_for(cluster, cluster.get("meters", name))), {})


def test_pods_are_admitted_up_to_the_limit_and_release_quota_when_they_go(cluster, metering) -> None:
    team = metering.team({"pods": "3", "requests.cpu": "10"}, namespaces=2)
    first, second = team.namespaces
    cluster.apply(a_pod("before", first, {"cpu": "1"}))
    metering.start(replicas=2)
    metering.enforce(team.meter())
    wait_used(team, "pods", "1")
    assert team.used() == {"pods": "1", "requests.cpu": "1"}

    assert "requested: requests.cpu=10," in create(cluster, a_pod("large", first, {"cpu": "10"}), "--dry-run=server")
    assert create(cluster, a_pod("small", first, {"cpu": "0"}), "--dry-run=server") == ""
    assert len(team.claims()) == 1

    with ThreadPoolExecutor(6) as pool:
        answers = list(pool.map(lambda n: create(cluster, a_pod(f"p{n}", second, {"cpu": "0"})), range(6)))
    by_length = sorted(answers, key=len)
    admitted = by_length[:2]
    refusal, *others = by_length[2:]
    assert admitted == ["", f"Warning: quota {first}/{team.name}: used pods 3 of 3 (100%)\n"]
    assert all("exceeded quota" in message for message in others)
    assert f'" is forbidden: exceeded quota: {team.name}, requested: pods=1, used: pods=3, limited: pods=3' in refusal
    assert "quotaclaim" not in refusal.lower()
    # Creating a pod successfully costs one write of its claim.
    assert {claim["metadata"]["generation"] for claim in team.claims()} == {1}

    finished = '{"status":{"phase":"Succeeded"}}'
    cluster.kubectl("patch", "pod/before", "-n", first, "--subresource=status", "-p", finished)
    wait_used(team, "requests.cpu", "0")
    cluster.kubectl("delete", "pods", "--all", "-n", second)
    wait_used(team, "pods", "0")

    cluster.kubectl("label", "namespace", first, "team-")
    cluster.wait(lambda: not team.claims())


def test_what_exists_stays_charged_whatever_happens_to_its_claim_and_namespace(cluster, metering) -> None:
    team = metering.team({"services": "5"}, namespaces=2)
    namespace = team.namespaces[1]
    service = a_core("Service", "web", namespace, spec={"ports": [{"port": 80}]})
    service["metadata"]["finalizers"] = ["example.com/stay"]
    cluster.apply(service)
    metering.start("--observe")
    metering.enforce(team.meter("services"))
    (claim,) = (claim["metadata"] for claim in team.claims())
    no_finalizers = ("--type=merge", "-p", '{"metadata":{"finalizers":null}}', "-n", namespace)

    cluster.kubectl("delete", "qc", claim["name"], "-n", namespace, "--wait=false")
    assert team.used() == {"services": "1"}
    cluster.kubectl("patch", "qc", claim["name"], *no_finalizers)
    wait_used(team, "services", "1")
    assert team.claims()[0]["metadata"]["uid"] != claim["uid"]

    cluster.kubectl("delete", "namespace", namespace, "--wait=false")
    cluster.wait(lambda: "deletionTimestamp" in team.claims()[0]["metadata"])
    assert team.used() == {"services": "1"}
    cluster.kubectl("patch", "service/web", *no_finalizers)
    cluster.wait(lambda: not team.claims())


def a_herd(name: str, namespace: str, size: int) -> Object:
    return {
        "apiVersion": "example.com/v1",
        "kind": "Herd",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"herd": {"size": size}, "breed": "breed"},
    }


def herd_meter(team: Team, **spec: object) -> Object:
    """Returns a Meter that charges each animal the seats in the ConfigMap that its herd names."""
    breed = {
        "name": "breed",
        "resources": [{"apiVersion": "v1", "resource": "configmaps"}],
        "objectName": "object.spec.breed",
    }
    charge = {"times": "object.spec.herd.size", "metrics": f'{{"{SEATS}": references.breed.data.seats}}'}
    return team.meter(HERDS, references=[breed], charges=[charge], **spec)


@pytest.fixture
def herds(cluster) -> Iterator[Object]:
    """The definition of a custom resource with /scale, which the test has to apply."""
    scale = {"specReplicasPath": ".spec.herd.size", "statusReplicasPath": ".status.size"}
    yield a_definition("herds", subresources={"scale": scale})
    cluster.kubectl("delete", "crd", HERDS, "--ignore-not-found", "--wait=false")


def test_a_custom_resource_is_priced_from_its_reference_through_every_door(herds, cluster, metering) -> None:
    team = metering.team({SEATS: "10"})
    (namespace,) = team.namespaces
    metering.start("--reservation-timeout=2s")
    metering.enforce(herd_meter(team))
    assert ready_condition(entry(cluster, HERDS))["reason"] == "Skipped"
    cluster.apply(herds)
    cluster.wait(lambda: ready_condition(entry(cluster, HERDS))["reason"] == "Charged")

    unpriced = create(cluster, a_herd("cows", namespace, 2))
    assert 'cannot be priced: configmaps "breed" not found' in unpriced
    assert "object.spec.breed" in unpriced
    cluster.apply(a_core("ConfigMap", "breed", namespace, data={"seats": "2"}), a_herd("cows", namespace, 2))
    wait_used(team, SEATS, "4")

    cluster.kubectl("scale", "herd/cows", "--replicas=5", "-n", namespace)
    wait_used(team, SEATS, "10")
    assert f"requested: {SEATS}=2," in attempt(cluster, team, "scale", "herd/cows", "--replicas=6")

    cluster.apply(a_core("ConfigMap", "breed", namespace, data={"seats": "4"}))
    wait_used(team, SEATS, "20")
    # Webhook and watch cope with JSON that only kube-apiserver accepts.
    odd = '{"spec":{"large":1e20,"deep":%s}}' % ("[" * 2000 + "]" * 2000)
    assert attempt(cluster, team, "patch", "herd/cows", "--type=merge", "-p", odd) == ""
    assert attempt(cluster, team, "scale", "herd/cows", "--replicas=3") == ""
    wait_used(team, SEATS, "12")

    cluster.kubectl("delete", "configmap", "breed", "-n", namespace)
    cluster.wait(lambda: entry(cluster, HERDS).get("unpricedObjects") == 1)
    assert entry(cluster, HERDS)["unpriced"][0]["name"] == "cows"
    assert attempt(cluster, team, "label", "herd/cows", "a=b") == ""
    assert "cannot be priced" in attempt(cluster, team, "scale", "herd/cows", "--replicas=100")
    assert team.used() == {SEATS: "12"}

    cluster.kubectl("delete", "crd", HERDS)
    cluster.wait(lambda: not team.claims())


def test_warn_admits_and_charges_beyond_the_limit(cluster, metering) -> None:
    team = metering.team({"pods": "0"})
    metering.start()
    metering.enforce(team.meter(action="Warn"))

    warning = create(cluster, a_pod("web", team.namespaces[0]))

    assert warning.startswith("Warning: ")
    assert "requested: pods=1, used: pods=0, limited: pods=0" in warning
    wait_used(team, "pods", "1")


def test_a_pod_is_resized_only_within_the_limit(cluster, metering) -> None:
    def resize(cpu: str) -> str:
        container = {"name": "main", "resources": {"requests": {"cpu": cpu}}}
        patch = encode({"spec": {"containers": [container]}}).decode()
        return attempt(cluster, team, "patch", "pod/web", "--subresource=resize", "-p", patch)

    team = metering.team({"requests.cpu": "10"})
    metering.start()
    metering.enforce(team.meter())
    cluster.apply(a_pod("web", team.namespaces[0], {"cpu": "1"}))

    assert resize("4") == ""
    assert team.used() == {"requests.cpu": "4"}
    assert "requested: requests.cpu=7, used: requests.cpu=4," in resize("11")
    assert resize("2") == ""
    wait_used(team, "requests.cpu", "2")
