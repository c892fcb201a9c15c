"""A meter that can't read its owner only counts as uninstalled if it has seen the owner's deletion."""

import asyncio
from collections.abc import AsyncIterator
from unittest.mock import AsyncMock, Mock

import pytest

from apis.meta.values import Object
from quotaapi.kube.errors import Forbidden, KubeUnavailable, Unauthorized
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.installation.owner import Owner

ROLE = {"metadata": {"name": "owner", "resourceVersion": "1"}}


@pytest.mark.parametrize(
    ("events", "error", "is_gone"),
    [
        pytest.param(["DELETED"], Unauthorized, True, id="without its account"),
        pytest.param(["DELETED"], Forbidden, True, id="without its roles"),
        pytest.param([], Unauthorized, False, id="a force-deleted pod"),
        pytest.param(["DELETED", "ADDED"], Unauthorized, False, id="installed again"),
        pytest.param(["DELETED"], KubeUnavailable, False, id="cut off"),
    ],
)
async def test_a_refusal_alone_is_not_enough(events, error, is_gone) -> None:
    delivered = asyncio.Event()

    async def watch(_path: str, **_options: object) -> AsyncIterator[Object]:
        for event in events:
            yield {"type": event, "object": ROLE}
        delivered.set()
        await asyncio.Future()

    listed = KubeResponse(200, {"metadata": {"resourceVersion": "1"}, "items": [ROLE]})
    request = AsyncMock(side_effect=[error("before the list"), listed, error("at the end")])
    owner = Owner(Mock(request=request, watch=watch, timeout_seconds=10), "owner")
    assert not await owner.is_gone()
    async with asyncio.timeout(30), asyncio.TaskGroup() as tasks:
        watching = tasks.create_task(owner.watch())
        await delivered.wait()
        watching.cancel()

    assert await owner.is_gone() == is_gone
