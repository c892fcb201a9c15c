"""Members with real kube-apiservers charge the hub's namespaces, and report those that don't match."""

import asyncio
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from uuid import uuid4

import pytest

from apis.garden.v1beta1.common.fields import enforced_condition
from apis.garden.v1beta1.metering.member_namespaces import namespaces_condition
from apis.garden.v1beta1.metering.meter import FAILURE_POLICY_LABEL
from apis.garden.v1beta1.metering.meteredcluster import CHARGE_TO
from apis.meta.encoding.codec import decode_json
from apis.meta.unstructured import text_at
from tests.helpers.clients.api import Api
from tests.helpers.etcd.inspection import verify_in_new_process
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.metering import create_pod, pods_in
from tests.helpers.objects.builders import a_core, a_meter, a_pod
from tests.helpers.server.process import GROUP_PATH
from tests.helpers.server.python_process import python
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

METERED = {"fleet": "metered"}
METER = a_meter(namespaceSelector={"matchLabels": METERED})
MERGE = {"Content-Type": "application/merge-patch+json"}
RUNNING = {"status": {"phase": "Running", "startTime": "2020-01-01T00:00:00Z"}}
LIMIT = 12


def add_namespace(cluster: RealCluster, name: str, labels: Mapping[str, str]) -> None:
    namespace = a_core("Namespace", name)
    namespace["metadata"]["labels"] = labels
    cluster.apply(namespace)
    cluster.wait(lambda: bool(cluster.get("serviceaccounts", "-n", name)["items"]))


async def test_the_status_names_the_namespaces_that_do_not_match(cluster, metering, fleet, api) -> None:
    team = metering.team({"pods": "2"})
    other = metering.team({"pods": "50"}, namespaces=2)
    (home,) = team.namespaces
    elsewhere, doomed = other.namespaces
    cluster.kubectl("label", "namespace", home, elsewhere, doomed, "fleet=metered")
    east = fleet.join("east")
    for name, labels in {
        "fine": METERED | {CHARGE_TO: home},
        "only-here": METERED,
        "mislabelled": METERED | {CHARGE_TO: elsewhere, "team": team.name},
        "orphan": METERED | {CHARGE_TO: doomed},
        "open": METERED | {CHARGE_TO: home, FAILURE_POLICY_LABEL: "Ignore"},
        "forgotten": {CHARGE_TO: elsewhere},
        "unmetered": {"team": team.name},
        "unrelated": {"team": "without-quota"},
    }.items():
        add_namespace(east.cluster, name, labels)
    metering.enforce(METER)
    east.cluster.apply(a_pod("web", "orphan"))
    cluster.kubectl("delete", "namespace", doomed, "--wait=false")

    def listed() -> dict[str, str]:
        status = cluster.get("meteredcluster/east")["status"]
        return {finding["name"]: finding["reason"] for finding in status.get("namespaces", ())}

    mistakes = {
        "only-here": "MissingOnHub",
        "mislabelled": "LabelsDiffer",
        "orphan": "TerminatingOnHub",
        "forgotten": "NotMetered",
        "unmetered": "NotMetered",
    }
    cluster.wait(lambda: listed() == mistakes | {"open": "FailsOpen"})
    assert mentions(namespaces_condition(cluster.get("meteredcluster/east"))["message"], *mistakes)
    cluster.wait(lambda: text_at(enforced_condition(team.quota()), "reason") == "LabelsDiffer")
    cluster.wait(lambda: text_at(enforced_condition(other.quota()), "reason") == "NamespacesNotMetered")
    doctor = python.run("-m", "quotaapi", "doctor", f"--kubeconfig={cluster.admin}")
    assert any(mentions(line, "error", "east", "unmetered") for line in doctor.stdout.splitlines()), doctor.stdout
    (bill,) = (await api.request("GET", f"namespaces/{elsewhere}/bills")).body["items"]
    assert any(mentions(warning, "east", elsewhere, "not metered") for warning in bill["warnings"])

    east.cluster.kubectl("label", "namespace", "--overwrite", *mistakes, f"{CHARGE_TO}={home}", "fleet=metered")

    cluster.wait(lambda: listed() == {"open": "FailsOpen"})
    assert namespaces_condition(cluster.get("meteredcluster/east"))["status"] == "True"
    cluster.wait(lambda: text_at(enforced_condition(team.quota()), "reason") == "FailsOpen")
    await team.until_used(api, {"pods": "1"})
    await other.until_used(api, {"pods": "0"})


def test_the_label_has_no_effect_on_the_hub_even_with_a_second_kubeconfig(cluster, metering) -> None:
    team = metering.team({"pods": "2"}, namespaces=2)
    own, other = team.namespaces
    cluster.kubectl("label", "namespace", own, f"{CHARGE_TO}={other}")
    metering.start(f"--quota-kubeconfig={cluster.admin}")
    metering.enforce(team.meter())

    cluster.apply(a_pod("web", own))

    assert [claim["metadata"]["namespace"] for claim in team.claims()] == [own]


async def race(members: Sequence[Api], disturb: Callable[[], object]) -> Counter[int]:
    """Empties the quota, and creates pods in all members until the disturbance is over and the quota is full again."""
    for member in members:
        await member.request("DELETE", pods_in("work"))
    outcomes = Counter[int]()

    async def is_full() -> bool:
        creates = (create_pod(member, a_pod(uuid4().hex, "work")) for member in members for _ in range(LIMIT))
        outcomes.update(answer.status for answer in await asyncio.gather(*creates))
        existing = [len((await member.request("GET", pods_in("work"))).body["items"]) for member in members]
        assert sum(existing) <= LIMIT
        return sum(existing) == LIMIT

    await asyncio.gather(until(is_full, seconds=120), asyncio.to_thread(disturb))
    assert await is_full()
    return outcomes


async def follow_move(api: Api, target: str, relabel: Callable[[], object]) -> float:
    """Checks that every pod is spending after each change of a claim. Returns the longest overlap in seconds."""
    query = {"fieldSelector": "spec.objectRef.resource=pods"}
    listed = (await api.request("GET", "quotaclaims", params=query)).body
    places = {claim["metadata"]["name"]: {claim["metadata"]["namespace"]} for claim in listed["items"]}
    query |= {"watch": "true", "resourceVersion": listed["metadata"]["resourceVersion"]}
    doubled_at: dict[str, float] = {}
    longest = 0.0
    async with api.session.get(f"{GROUP_PATH}/quotaclaims", params=query) as events, asyncio.TaskGroup() as tasks:
        tasks.create_task(asyncio.to_thread(relabel))
        while any(namespaces != {target} for namespaces in places.values()):
            event = decode_json(await events.content.readline()).value
            metadata = event["object"]["metadata"]
            namespaces = places[metadata["name"]]
            is_spending = event["type"] != "DELETED" and event["object"]["status"].get("running")
            (namespaces.add if is_spending else namespaces.discard)(metadata["namespace"])
            assert namespaces, event
            instant = asyncio.get_running_loop().time()
            if len(namespaces) > 1:
                doubled_at.setdefault(metadata["name"], instant)
            else:
                longest = max(longest, instant - doubled_at.pop(metadata["name"], instant))
    return longest


@pytest.mark.exhaustive
async def test_two_members_share_a_limit_through_partitions_restarts_and_a_move(
    environment, metering, fleet, api
) -> None:
    team = metering.team({"pods": str(LIMIT)})
    heirs = metering.team({"pods": "1"})
    east, west = (fleet.join(name, replicas=2) for name in ("east", "west"))
    for member in (east, west):
        add_namespace(member.cluster, "work", METERED | {CHARGE_TO: team.namespaces[0]})
    metering.enforce(METER, clusters=2)

    def crash() -> None:
        for member in (east, west):
            member.meters[0].kill9()
            member.meters[0].start()

    def cut_briefly() -> None:
        east.partition()
        east.meters[1].kill9()
        east.reconnect()
        east.meters[1].start()

    def relabel() -> None:
        for member in (east, west):
            member.cluster.kubectl("label", "namespace/work", "--overwrite", f"{CHARGE_TO}={heirs.namespaces[0]}")
            member.meters[0].kill9()

    async with east.cluster.session() as first, west.cluster.session() as second:
        members = [Api(first), Api(second)]
        for disturb in (west.partition, west.reconnect, cut_briefly, crash):
            print(disturb.__name__, dict(await race(members, disturb)))  # noqa: T201 -- the measurements
        for inside in members:
            for pod in (await inside.request("GET", pods_in("work"))).body["items"]:
                await inside.request(
                    "PATCH", f"{pods_in('work')}/{pod['metadata']['name']}/status", RUNNING, headers=MERGE
                )
    environment.cluster.wait(lambda: ["running" in claim["status"] for claim in team.claims()] == [True] * LIMIT)

    overlap = await follow_move(api, heirs.namespaces[0], relabel)

    await heirs.until_used(api, {"pods": str(LIMIT)})
    await team.until_used(api, {"pods": "0"})
    code, output = verify_in_new_process(f"--etcd-servers={environment.etcd_url}")
    print(f"billed twice for at most {overlap:.2f} s\n{output}")  # noqa: T201 -- the measurements
    assert code == 0, output
