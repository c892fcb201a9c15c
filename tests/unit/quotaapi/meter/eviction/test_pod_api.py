"""The Events that tell a team about evictions."""

from unittest.mock import AsyncMock

import pytest

from apis.meta.unstructured import at
from apis.meta.values import Object
from quotaapi.kube.errors import KubeUnavailable, error_of
from quotaapi.kube.keys import Key
from quotaapi.kube.kube_api import TIMEOUT_SECONDS, KubeResponse
from quotaapi.meter.eviction.pod_api import CANCELLED, EVICTED, NOTICE, create_event, evict, has_rights, pod_event
from tests.helpers.fakes.clock import NOW


@pytest.mark.parametrize(("reason", "event_type"), [(NOTICE, "Warning"), (EVICTED, "Warning"), (CANCELLED, "Normal")])
def test_every_event_but_a_cancellation_is_a_warning(reason: str, event_type: str) -> None:

    assert pod_event(Key("shop", "web"), "uid", reason, "A message.", NOW).body(NOW)["type"] == event_type


async def test_a_policy_that_requires_the_pods_labels_does_not_block_its_notice() -> None:
    pod = {"metadata": {"namespace": "shop", "name": "web", "labels": {"cost-center": "7"}}}
    stored = []

    def answer(method: str, _path: str, body: Object | None = None, **_options: object) -> KubeResponse:
        if method == "GET":
            return KubeResponse(200, {"apiVersion": "v1", "kind": "PodList", "metadata": {}, "items": [pod]})
        if not at(body, "metadata", "labels", "cost-center"):
            raise error_of(KubeResponse(422, {"message": "everything needs a cost center"}))
        stored.append(at(body, "reason"))
        return KubeResponse(201, {})

    cluster = AsyncMock(request=AsyncMock(side_effect=answer))
    await create_event(cluster, pod_event(Key("shop", "web"), "uid", NOTICE, "A message.", NOW))

    assert stored == [NOTICE]


async def test_an_eviction_outlasts_a_webhook_that_hangs_for_its_default_timeout() -> None:
    methods = []

    def answer(
        method: str, path: str, _body: Object, timeout_seconds: float = TIMEOUT_SECONDS, **_options: object
    ) -> KubeResponse:
        if timeout_seconds <= 10:
            raise KubeUnavailable("no response in time", response_lost=True)
        if path.endswith("/eviction"):
            raise error_of(KubeResponse(429, {"details": {"causes": [{"reason": "DisruptionBudget"}]}}))
        methods.append(method)
        return KubeResponse(200, {"status": {"allowed": True}})

    cluster = AsyncMock(request=AsyncMock(side_effect=answer))

    assert await has_rights(cluster)
    await create_event(cluster, pod_event(Key("shop", "web"), "uid", NOTICE, "A message.", NOW))
    assert await evict(cluster, {"metadata": {"namespace": "shop", "name": "web", "uid": "uid"}}, NOW)
    assert methods[-2:] == ["PATCH", "DELETE"]
