"""A member's meter copes with a newer hub, and says why it can't use its hub."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import cast

import pytest

from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeError, KubeUnavailable, error_of
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.cluster import hub
from quotaapi.meter.service import MeterService
from quotaapi.meter.settings import MeterSettings
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_meter, a_metered_cluster, a_quota, an_entry
from tests.helpers.waiting import until

URL = "https://hub.example.com"
NEW_SELECTOR = {"matchExpressions": [{"key": "team", "operator": "Resembles", "values": ["a"]}]}


class Unvalidated:
    """Lists objects that no server of this version would store, or fails with `error`. Writes have no effect."""

    server = URL
    timeout_seconds = 10

    def __init__(self, *objects: Object, error: KubeError | None = None) -> None:
        self._objects = objects
        self._error = error

    async def request(self, method: str, path: str, *_body: object, **_options: object) -> KubeResponse:
        if self._error or method != "GET":
            raise self._error or KubeUnavailable("read-only")
        items = [obj for obj in self._objects if path.endswith(f"/{obj['kind'].lower()}s")]
        return KubeResponse(200, {"metadata": {"resourceVersion": "1"}, "items": items})

    async def watch(self, _path: str, **_options: object) -> AsyncIterator[Object]:
        yield await asyncio.Future[Object]()


@asynccontextmanager
async def running(server: Unvalidated) -> AsyncIterator[MeterService]:
    settings = MeterSettings("east", has_remote_server=True)
    service = MeterService(cast("KubeClient", Unvalidated()), cast("KubeClient", server), settings)
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(service.run())
        await until(service.context.membership.informer.tried.is_set)
        yield service
        task.cancel()


def evicting(name: str, budget: Object | None = None, **spec: object) -> Object:
    quota = a_quota(name=name, scope="shared", metrics={f"example.com/{name}": "1"}, selects={"team": "a"})
    quota["spec"] |= {"budget": {"metrics": {"pods": "1"}, "whenSpent": "Evict", **(budget or {})}, **spec}
    return quota


@pytest.mark.parametrize(
    "newer",
    [
        evicting("newer", {"whenSpent": "Hibernate"}),
        evicting("newer", {"gracePeriod": "2 fortnights"}),
        evicting("newer", action="Audit"),
        evicting("newer", {"whenSpent": "Deny", "period": "Decade"}, namespaceSelector=NEW_SELECTOR),
    ],
)
async def test_a_quota_with_an_unknown_value_still_limits_and_others_still_evict(newer: Object) -> None:
    async with running(Unvalidated(newer, evicting("known"))) as service:
        await until(lambda: service.synced)

        assert [quota.name for quota in service.context.evicting_quotas()] == ["known"]
        assert {"example.com/newer", "example.com/known"} <= service.context.limited


async def test_a_meter_with_an_unknown_value_still_checks_requests() -> None:
    known = {"matchLabels": {"metered": "true"}}
    server = Unvalidated(
        a_metered_cluster(action="Audit"),
        a_meter("pods", action="Audit", failurePolicy="Queue"),
        a_meter("configmaps", action="Deny", charges=[{"metrics": "newFunction(object)"}]),
        a_meter("services", action="Deny", namespaceSelector=NEW_SELECTOR | known),
    )
    async with running(server) as service:
        await until(lambda: service.synced)

        selectors = {found.name: found.namespace_selector for found in service.resources if found.fails_closed}
        assert selectors.keys() == {"pods", "configmaps", "services"}
        assert selectors["services"] == known


async def test_a_clusters_action_ends_with_its_object_as_it_would_after_a_restart() -> None:
    cluster = a_metered_cluster(action="Warn")
    async with running(Unvalidated(cluster, a_meter(action="Deny"))) as service:
        await until(lambda: service.synced)
        assert not service.resources[0].fails_closed

        service.context.membership.informer.remove(cluster)

        assert service.context.action_of(service.inventories["pods"].config.meter) == "Deny"


@pytest.mark.parametrize(
    ("server", "reason", "fact"),
    [
        (Unvalidated(error=error_of(KubeResponse(401, {}))), hub.CREDENTIAL_REFUSED, "quotaapi join east"),
        (Unvalidated(error=error_of(KubeResponse(503, {}))), hub.UNAVAILABLE, URL),
        (Unvalidated(error=KubeUnavailable("no route")), hub.UNREACHABLE, URL),
        (Unvalidated(), hub.NOT_JOINED, "east"),
        (Unvalidated(a_metered_cluster("east", an_entry("NotWatching"))), hub.NOT_READY, "pods"),
    ],
)
async def test_the_meter_says_what_is_wrong(server: Unvalidated, reason: str, fact: str) -> None:
    async with running(server) as service:
        fault = hub.health(service.context)

    assert fault is not None
    assert fault.reason == reason
    assert mentions(fault.message, fact)
