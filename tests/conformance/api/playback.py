"""Runs a scenario against a server, and returns its transcript."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

import aiohttp

from apis.meta.encoding.codec import DecodeError, decode_json, encode
from apis.meta.values import Object
from tests.conformance.api.steps import QUOTAS, CollectEvents, Request, Step, WaitUntilGone, Watch, get
from tests.conformance.api.transcript import normalized
from tests.helpers.waiting import until

USER_AGENT = "probe/1.0"

_VARIABLE = re.compile(r"\{(ns|(?:rv|uid|continue):\w+)\}")


async def play(session: aiohttp.ClientSession, steps: Sequence[Step], namespace: str) -> list[Object]:
    """Returns one normalized exchange for each request and each watch. The namespace must be empty."""
    player = _Player(session, namespace)
    transcript = []
    watches = []
    for step in steps:
        if isinstance(step, Request | Watch) and step.query.get("resourceVersion") == "0":
            await player.wait_for_cache()
        match step:
            case Request():
                transcript.append(await player.exchange(step))
            case Watch(query, headers):
                watches.append(await player.send(get(QUOTAS, query=query, headers=headers)))
            case CollectEvents():
                transcript.append(await _events(watches.pop()))
            case WaitUntilGone(path):
                await player.wait_until_gone(path)
    return normalized(transcript, namespace)


class _Player:
    def __init__(self, session: aiohttp.ClientSession, namespace: str) -> None:
        self._session = session
        self._variables = {"ns": namespace}

    async def send(self, request: Request) -> aiohttp.ClientResponse:
        headers = {"User-Agent": USER_AGENT, "Accept": "application/json", **request.headers}
        data = None
        if request.body is not None:
            headers["Content-Type"] = request.content
            text = request.body if isinstance(request.body, str) else encode(request.body).decode()
            data = self._filled(text).encode()
        return await self._session.request(
            request.method,
            self._filled(request.path),
            params={name: self._filled(value) for name, value in request.query.items()},
            data=data,
            headers=headers,
            skip_auto_headers=["Content-Type"],
        )

    async def exchange(self, request: Request) -> Object:
        response = await self.send(request)
        content = await response.read()
        try:
            body = decode_json(content).value
        except DecodeError:
            body = {"text": content.decode()[:400]}
        for variable, path in request.save.items():
            self._variables[variable] = _field(body, path)
        return {
            "step": f"{request.method} {request.path}",
            "status": response.status,
            "ctype": response.headers.get("Content-Type", "").partition(";")[0],
            "warning": ", ".join(response.headers.getall("Warning", ())) or None,
            "body": body,
        }

    async def wait_until_gone(self, path: str) -> None:
        async def is_gone() -> bool:
            return bool((await self.exchange(get(path)))["status"] == 404)

        await until(is_gone)

    async def wait_for_cache(self) -> None:
        """Waits until reads at resourceVersion 0, which may be stale, see all writes so far."""
        current = await self.exchange(get(QUOTAS))

        async def has_caught_up() -> bool:
            cached = await self.exchange(get(QUOTAS, query={"resourceVersion": "0"}))
            return bool(cached["body"]["items"] == current["body"]["items"])

        await until(has_caught_up)

    def _filled(self, text: str) -> str:
        return _VARIABLE.sub(lambda found: self._variables[found[1]], text)


def _field(body: Mapping[str, Any], path: str) -> str:
    value: Any = body
    for name in path.split("."):
        value = value[name]
    return str(value)


async def _events(watch: aiohttp.ClientResponse) -> Object:
    events = [decode_json(line).value for line in (await watch.read()).splitlines()]
    # A plain bookmark may come or not. The one that ends the initial events has an annotation.
    required = [
        event for event in events if event.get("type") != "BOOKMARK" or event["object"]["metadata"].get("annotations")
    ]
    return {"step": "watch w", "status": watch.status, "events": required}
