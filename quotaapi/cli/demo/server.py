"""Runs a stand-alone server that first replays the demo's history, and then continues in real time.

The history is a list of ordinary API requests, each with a time in the past. The demo sets the server's clock
to that time, and then sends the request. The server handles it like any other request.

The server's controllers only start after the replay, because they would race with the jumps of the clock.
"""

import asyncio
import secrets
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import nullcontext, suppress
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Final

from apis.garden.v1beta1.common.fields import Action
from apis.garden.v1beta1.metering.meter_status import is_ready
from apis.garden.v1beta1.quotas.quota import selector_of
from apis.meta.clock import utc_now
from quotaapi.apiserver.certificates.admin_kubeconfig import AdminAccess
from quotaapi.cli.demo.repricing import follow_prices
from quotaapi.cli.demo.story import namespaces, story
from quotaapi.cli.demo.story_requests import METER_USER, StoryRequest
from quotaapi.cli.temporary import configure
from quotaapi.console.client.calls import path_of
from quotaapi.controllers.manager import run_controllers, start_serving
from quotaapi.kube.api_client import MERGE_PATCH, KubeClient
from quotaapi.kube.errors import Forbidden
from quotaapi.quotaserver.config import QuotaConfig
from quotaapi.quotaserver.server import QuotaServer, serve

_TIMEOUT_SECONDS: Final = 60.0
_POLL_SECONDS: Final = 0.05


async def serve_demo(
    directory: Path,
    stop: asyncio.Event,
    when_ready: Callable[[AdminAccess], Awaitable[None]],
    *,
    port: int = 0,
    clock: Callable[[], datetime] = utc_now,
) -> None:
    """Runs the demo server until `stop` is set, keeping all files in `directory`, which must be empty.

    `when_ready` runs once the history has been replayed, and is cancelled on shutdown. `clock` returns the
    current time.
    """
    requests = story(clock().replace(microsecond=0))
    tokens = {request.user: secrets.token_urlsafe() for request in requests}
    config = _configure(directory, port, tokens)
    past: datetime | None = requests[0].at

    async def set_time(server: QuotaServer, moment: datetime | None) -> None:
        nonlocal past
        if moment != past:
            # Workloads are counted in the background, where a moment's delay would now be worth days.
            await server.parts.workloads.catch_up()
        past = moment

    async def post_start(server: QuotaServer, bound_port: int) -> None:
        admin = AdminAccess.of(config, bound_port)
        await start_serving(server)
        client = KubeClient.anonymous(admin.url, admin.ca, time.monotonic)
        users = {user: client.with_token(token) for user, token in tokens.items()}
        try:
            await play(requests, users, partial(set_time, server))
            await set_time(server, None)
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(run_controllers(server))
                await _until_ready(users[requests[0].user])
                await _until_refusals_are_stored(users[requests[0].user], requests)
                tasks.create_task(follow_prices(users[METER_USER]))
                await when_ready(admin)
        finally:
            await client.close()

    await serve(config, stop, post_start, lambda: past or clock())


async def play(
    requests: Iterable[StoryRequest], users: Mapping[str, KubeClient], set_time: Callable[[datetime], Awaitable[None]]
) -> None:
    """Replays the demo's API requests. Raises KubeError.

    Before each request, the server's clock is set to the request's time. The request is then sent with the
    credentials of its user.
    """
    for request in requests:
        await set_time(request.at)
        with suppress(Forbidden) if request.is_refused else nullcontext():
            await users[request.user].request(
                request.method,
                request.path,
                request.body,
                content_type=MERGE_PATCH if request.method == "PATCH" else "application/json",
                timeout_seconds=_TIMEOUT_SECONDS,
            )


def _configure(directory: Path, port: int, tokens: Mapping[str, str]) -> QuotaConfig:
    """Writes the files that define the users and the namespaces, and returns the server's configuration."""
    token_file = directory / "tokens.csv"
    token_file.write_text("".join(f"{token},{user},{user}\n" for user, token in tokens.items()))
    flags = f"--token-auth-file={token_file}", f"--admission-timeout={_TIMEOUT_SECONDS}"
    return configure(directory, port, namespaces(), *flags)


async def _until_ready(client: KubeClient) -> None:
    """Waits until all quotas and Meters are ready, so that the web UI doesn't open before the controllers are done."""
    async with asyncio.timeout(_TIMEOUT_SECONDS):
        while True:
            quotas = (await client.request("GET", path_of("quotas"))).body["items"]
            meters = (await client.request("GET", path_of("meters"))).body["items"]
            selecting = (quota for quota in quotas if selector_of(quota) is not None)
            if all(is_ready(obj["status"]) for obj in (*selecting, *meters)):
                return
            await asyncio.sleep(_POLL_SECONDS)


async def _until_refusals_are_stored(client: KubeClient, requests: Iterable[StoryRequest]) -> None:
    """Waits until the server has stored the demo's refusals, which it does in the background."""
    expected = sum(request.is_refused for request in requests)
    async with asyncio.timeout(_TIMEOUT_SECONDS):
        while True:
            response = await client.request("GET", path_of("refusals"), query={"groupBy": "namespace"})
            rows = response.body["items"]
            if sum(row["count"] for row in rows if row["action"] == Action.DENY) >= expected:
                return
            await asyncio.sleep(_POLL_SECONDS)
