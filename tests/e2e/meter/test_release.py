"""Tests when charged quota is released, and when it must not be."""

import asyncio
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from quotaapi.meter.installation.configuration import NAME
from tests.helpers.clients.api import Api
from tests.helpers.fakes.webhooks import WebhookServer, configuration, deny, rule
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import WEBHOOKS, Metering, create_pod, pods_in
from tests.helpers.objects.builders import a_core, a_pod
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

ENDLESS_RESERVATION = "--reservation-timeout=1h"
"""With such long reservations, no test can pass just by waiting for one to expire."""

MERGE = {"Content-Type": "application/merge-patch+json"}
APPLY = {"Content-Type": "application/apply-patch+yaml"}
NO_FINALIZERS = {"metadata": {"finalizers": None}}
VETOED = {"vetoed": "true"}


def with_metadata(obj: Object, **fields: object) -> Object:
    return obj | {"metadata": obj["metadata"] | fields}


@pytest.fixture
def veto(cluster: RealCluster, tmp_path: Path) -> Iterator[None]:
    """Another webhook, which refuses pods with the labels VETOED."""
    with WebhookServer(tmp_path) as server:
        webhook = server.webhook(
            "veto.example.com",
            deny("vetoed"),
            rules=[rule("pods", apiGroups=[""])],
            objectSelector={"matchLabels": VETOED},
        )
        cluster.apply(configuration("Validating", "veto", webhook))
        yield
        cluster.kubectl("delete", WEBHOOKS, "veto")


@pytest.mark.usefixtures("veto")
@pytest.mark.parametrize(
    ("repeats", "default_reservation"), [(40, False), pytest.param(1000, True, marks=pytest.mark.exhaustive)]
)
async def test_requests_that_never_succeed_reserve_quota_once_and_release_it(
    metering: Metering, api: Api, repeats: int, default_reservation: bool
) -> None:
    team = metering.team({"pods": "3", "requests.cpu": "1000"})
    (here,) = team.namespaces
    meters = metering.start(*([] if default_reservation else [ENDLESS_RESERVATION]), replicas=2)
    metering.enforce(team.meter())
    apply = partial(api.request, "PATCH", f"{pods_in(here)}/applied?fieldManager=a", headers=APPLY)
    vetoed = with_metadata(a_pod("vetoed", here, {"cpu": "400"}), labels=VETOED)

    async def repeat(times: int) -> None:
        for _ in range(times):
            assert "denied the request: vetoed" in (await create_pod(api, vetoed)).message
            assert await api.used(here, team.name) == {"pods": "1", "requests.cpu": "400"}

    await asyncio.gather(*(repeat(repeats // 4) for _ in range(4)))

    assert (await create_pod(api, a_pod("exists", here, {"cpu": "1"}))).status == 201
    assert (await create_pod(api, a_pod("exists", here, {"cpu": "20"}))).status == 409
    for _ in range(3):
        large = with_metadata(a_pod("applied", here, {"cpu": "100"}), labels=VETOED)
        assert "denied the request: vetoed" in (await apply(large)).message
    for status in (201, 200):
        assert (await apply(a_pod("applied", here, {"cpu": "2"}))).status == status
    assert await api.used(here, team.name) == {"pods": "3", "requests.cpu": "520"}
    assert "exceeded quota" in (await create_pod(api, a_pod("next", here, {"cpu": "0"}))).message

    if not default_reservation:  # No request is under way, so a short reservation is safe from here on.
        for meter in meters:
            meter.kill9()
        meters[0].arguments[-1] = "--reservation-timeout=1s"
        meters[0].start()
    await team.until_used(api, {"pods": "2", "requests.cpu": "3"}, 60 if default_reservation else 120)
    assert (await create_pod(api, a_pod("next", here, {"cpu": "0"}))).status == 201


@pytest.fixture
def node_name(cluster: RealCluster) -> Iterator[str]:
    cluster.apply(a_core("Node", "without-kubelet"))
    yield "without-kubelet"
    cluster.kubectl("delete", "node", "without-kubelet")


def a_kept_pod(namespace: str, node_name: str) -> Object:
    """Returns a pod that a finalizer keeps. Without a node, Kubernetes would mark it as failed once it is deleted."""
    pod = with_metadata(a_pod("kept", namespace), finalizers=["example.com/stay"])
    pod["spec"] |= {"nodeName": node_name, "terminationGracePeriodSeconds": 0}
    return pod


async def test_a_pod_releases_its_quota_as_soon_as_it_is_gone_and_no_sooner(
    metering: Metering, api: Api, node_name: str
) -> None:
    # Unlike `pods`, this metric counts a pod whose grace period is over.
    team = metering.team({"count/pods": "5"}, namespaces=2)
    here, doomed = team.namespaces
    metering.start(ENDLESS_RESERVATION)
    metering.enforce(team.meter())
    pods = [a_pod("deleted", here), a_pod("evicted", here), a_kept_pod(here, node_name)]
    for pod in (*pods, a_pod("swept", doomed), a_kept_pod(doomed, node_name)):
        assert (await create_pod(api, pod)).status == 201

    async def leaves(used: int, method: str, path: str, body: object = None) -> None:
        answer = await api.request(method, path, body, headers=MERGE if method == "PATCH" else {})
        assert answer.status < 300, answer
        await team.until_used(api, {"count/pods": str(used)})

    await leaves(5, "DELETE", f"{pods_in(here)}/kept")
    await leaves(4, "DELETE", f"{pods_in(here)}/deleted")
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "evicted"}}
    await leaves(3, "POST", f"{pods_in(here)}/evicted/eviction", eviction)
    await leaves(2, "PATCH", f"{pods_in(here)}/kept", NO_FINALIZERS)

    await leaves(1, "DELETE", f"/api/v1/namespaces/{doomed}")
    # Older namespace controllers do this without waiting for the last pod.
    await leaves(1, "DELETE", f"namespaces/{doomed}/quotaclaims")
    answers = [await create_pod(api, a_pod(f"new-{n}", here)) for n in range(5)]
    assert [answer.status for answer in answers] == [201] * 4 + [403]
    await leaves(4, "PATCH", f"{pods_in(doomed)}/kept", NO_FINALIZERS)


async def test_pods_that_passed_no_webhook_or_have_lost_their_claims_are_charged_at_once(
    cluster: RealCluster, metering: Metering, api: Api
) -> None:
    team = metering.team({"pods": "2"})
    (here,) = team.namespaces
    (meter,) = metering.start(ENDLESS_RESERVATION)
    metering.enforce(team.meter())

    async def is_created(name: str) -> bool:
        return (await create_pod(api, a_pod(name, here))).status == 201

    async def is_refused() -> bool:
        pod = a_pod("more", here)
        dry_run = {"dryRun": "All"}
        answer = await api.request("POST", pods_in(here), pod, params=dry_run)
        return "used: pods=3, limited: pods=2" in answer.message

    meter.kill9()
    cluster.kubectl("delete", WEBHOOKS, NAME)
    for name in ("a", "b", "c"):
        await until(partial(is_created, name))
    assert await api.used(here, team.name) == {"pods": "0"}
    meter.start()
    await team.until_used(api, {"pods": "3"})
    await until(is_refused)

    async def claim_uids() -> set[str]:
        return {claim["metadata"]["uid"] for claim in await api.items("QuotaClaim", here)}

    async def are_replaced() -> bool:
        return len(await claim_uids() - old) == 3

    old = await claim_uids()
    for claim in await api.items("QuotaClaim", here):
        await api.delete_object(claim)
        assert await api.used(here, team.name) == {"pods": "3"}
    for claim in await api.items("QuotaClaim", here):
        await api.patch("QuotaClaim", here, claim["metadata"]["name"], NO_FINALIZERS)
    await until(are_replaced)
    await team.until_used(api, {"pods": "3"})
