"""A meter that can't read its owner only counts as uninstalled if it has seen the owner's deletion."""

import asyncio
import time
from collections.abc import AsyncIterator
from unittest.mock import AsyncMock, Mock, patch

import pytest

from apis.meta.values import Object
from quotaapi.kube.errors import Forbidden, KubeUnavailable, Unauthorized
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.installation.owner import Owner

ROLE = {"metadata": {"name": "owner", "resourceVersion": "1"}}


@pytest.mark.parametrize(
    ("events", "error", "seconds_later", "is_gone"),
    [
        pytest.param(["DELETED"], Unauthorized, 5, True, id="without its account"),
        pytest.param(["DELETED"], Forbidden, 5, True, id="without its roles"),
        pytest.param([], Unauthorized, 5, False, id="a force-deleted pod"),
        pytest.param(["DELETED", "ADDED"], Unauthorized, 5, False, id="installed again"),
        pytest.param(["DELETED"], KubeUnavailable, 5, False, id="cut off"),
        pytest.param(["DELETED"], Unauthorized, 600, False, id="perhaps replaced since"),
    ],
)
async def test_a_refusal_alone_is_not_enough(events, error, seconds_later, is_gone) -> None:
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

    with patch("time.monotonic", return_value=time.monotonic() + seconds_later):
        assert await owner.is_gone() == is_gone
