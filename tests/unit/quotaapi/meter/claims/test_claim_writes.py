"""Which requests the meter sends to store a claim."""

from dataclasses import replace
from typing import Any, cast

import pytest

from admission.quota.model.usage import decode
from apis.garden.v1beta1.metering.claim_owners import METER_FINALIZER
from apis.meta.values import Object
from quotaapi.kube.keys import Key
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.claims.batches import Batcher
from quotaapi.meter.claims.claim_format import REPLACES, Claim
from quotaapi.meter.claims.client import ClaimStore
from quotaapi.meter.claims.rule import AdmittedRequest, ClaimState, Version
from quotaapi.meter.settings import MeterSettings
from quotaapi.meter.workloads.attribution import Attribution

KEY = Key("team", "web")
POD = {"pods": "1"}
RESERVED = ClaimState(decode(POD), {}, ())
OBSERVED = ClaimState({}, decode(POD), ())
RUNNING = replace(RESERVED, running=decode(POD))
RESIZING = replace(RUNNING, requests=(AdmittedRequest("resize", Version("uid", "7"), decode(POD)),))


class Server:
    """Records the requests of `store`, and responds with a claim that has the given status."""

    def __init__(self, **status: Object) -> None:
        self.requests: list[str] = []
        self.bodies: list[Object] = []
        self._response = KubeResponse(200, {"metadata": {"resourceVersion": "2"}, "status": status})
        pods = ApiResource("", "v1", "pods")
        self.store = ClaimStore(cast("Batcher", self), MeterSettings("east"), pods, None, is_member=False)

    async def request(self, method: str, path: str, body: Object, **options: Any) -> KubeResponse:
        subresource = ["status"] if path.endswith("/status") else []
        self.requests.append(" ".join([method, *subresource, *(options["query"] or ())]))
        self.bodies.append(body)
        return self._response


def stored(state: ClaimState, namespace: str = "team") -> Claim:
    return Claim(namespace, "uid", "1", state, (METER_FINALIZER,), False, Attribution(), None)


@pytest.mark.parametrize(
    ("claim", "state", "status", "requests"),
    [
        pytest.param(None, RESERVED, {}, ["POST"], id="a reservation"),
        pytest.param(None, OBSERVED, {"observed": POD}, ["POST"], id="an existing pod"),
        pytest.param(None, OBSERVED, {}, ["POST", "PATCH status"], id="the server drops the status"),
        pytest.param(stored(RESERVED), RUNNING, {}, ["PATCH status"], id="a start"),
        pytest.param(stored(RUNNING), RESIZING, {"running": POD}, ["PATCH"], id="a resize"),
        pytest.param(stored(RUNNING), RESIZING, {}, ["PATCH", "PATCH status"], id="the server stops the spending"),
        pytest.param(replace(stored(RESERVED), finalizers=()), RESERVED, {}, ["PATCH"], id="a lost finalizer"),
    ],
)
async def test_only_the_parts_that_differ_are_written(claim, state, status, requests) -> None:
    server = Server(**status)

    await server.store.save(KEY, claim, state, Attribution(), namespace="team")

    assert server.requests == requests


@pytest.mark.parametrize(("state", "has_status"), [(OBSERVED, True), (replace(OBSERVED, asked=decode(POD)), False)])
async def test_a_new_claim_only_has_a_status_if_it_asks_for_nothing(state: ClaimState, has_status: bool) -> None:
    server = Server()

    await server.store.save(KEY, None, state, Attribution(), namespace="team")

    assert ("status" in server.bodies[0]) == has_status


@pytest.mark.parametrize(("claim", "method"), [(None, "POST"), (stored(ClaimState({}, {}, ())), "PATCH")])
async def test_a_dry_run_is_passed_on(claim: Claim | None, method: str) -> None:
    server = Server()

    await server.store.save(KEY, claim, RESERVED, Attribution(), namespace="team", dry_run=True)

    assert server.requests == [f"{method} dryRun"]


@pytest.mark.parametrize(("claim", "method"), [(None, "POST"), (stored(RESERVED), "PATCH")])
async def test_a_takeover_always_writes_the_claim_and_names_its_origin(claim: Claim | None, method: str) -> None:
    server = Server()

    await server.store.take_over(KEY, claim, RESERVED, namespace="team", replaces=stored(RESERVED, "old"))

    assert server.requests == [method]
    assert server.bodies[0]["metadata"]["annotations"][REPLACES] == "old/1"
