"""The meter only skips the server while its own probe fails, and a Shoot's tenant can't choose to fail open."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from apis.garden.v1beta1.metering.meter import FAILURE_POLICY_LABEL, IGNORE
from quotaapi.kube.errors import error_of
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.webhook.failure_policy import OutageDetector, open_namespaces
from tests.helpers.waiting import until


@pytest.fixture
def codes() -> list[int]:
    """The status codes with which the server answers the next probes. Once they are used up, it succeeds."""
    return []


@pytest.fixture
async def detector(codes: list[int]) -> AsyncIterator[OutageDetector]:
    async def probe() -> None:
        if codes:
            raise error_of(KubeResponse(codes.pop(), {"message": "no"}))

    running = OutageDetector(probe)
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(running.run())
        yield running
        task.cancel()


async def test_an_outage_ends_without_another_review(detector: OutageDetector, codes: list[int]) -> None:
    codes += [503] * 1000
    detector.suspect()
    await until(lambda: bool(detector.outage))

    codes.clear()

    await until(lambda: not detector.outage)


@pytest.mark.parametrize("code", [403, 429])
async def test_a_server_that_responds_has_no_outage(detector: OutageDetector, codes: list[int], code: int) -> None:
    codes.append(code)

    detector.suspect()
    await until(lambda: not codes)

    assert detector.outage == ""


def test_in_a_shoot_only_what_gardener_needs_fails_open() -> None:
    services = open_namespaces("services", is_shoot=True)

    assert open_namespaces("pods", is_shoot=True) is None
    assert services is not None
    assert services.selects("default", None)
    assert not services.selects("shop", {FAILURE_POLICY_LABEL: IGNORE})
