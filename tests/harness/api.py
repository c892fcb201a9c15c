"""A client of the API that uses plain HTTP and JSON."""

from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import aclosing, asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import aiohttp
import requests

from apis.meta.encoding.codec import decode_json
from tests.harness.server import GROUP_PATH
from tests.waiting import until, wait_until

Object = dict[str, Any]

PLURALS = {
    "AppliedQuota": "appliedquotas",
    "CloudProfile": "cloudprofiles",
    "Correction": "corrections",
    "CrossSecretBinding": "crosssecretbindings",
    "Meter": "meters",
    "PrivateSecretBinding": "privatesecretbindings",
    "Quota": "quotas",
    "QuotaClaim": "quotaclaims",
    "QuotaRequest": "quotarequests",
    "QuotaReview": "quotareviews",
    "QuotaUsage": "quotausages",
    "SecretBinding": "secretbindings",
    "Shoot": "shoots",
    "ShootLimitRange": "shootlimitranges",
}


@dataclass(frozen=True, slots=True)
class Answer:
    status: int
    body: Object = field(repr=False)
    warnings: tuple[str, ...] = ()

    @property
    def message(self) -> str:
        """A Status's message."""
        text: str = self.body.get("message", "")
        return text

    def __repr__(self) -> str:
        return f"<{self.status} {self.body.get('kind')} {self.message[:300]}>"


def path_of(obj: Object) -> str:
    """The path of an object's collection."""
    plural = PLURALS[obj["kind"]]
    namespace = obj["metadata"].get("namespace")
    return f"namespaces/{namespace}/{plural}" if namespace else plural


def selecting(objects: Iterable[Object]) -> list[str]:
    """Returns the paths of the quotas with a selector."""
    return [
        f"{path_of(obj)}/{obj['metadata']['name']}"
        for obj in objects
        if obj["kind"] == "Quota" and "namespaceSelector" in obj["spec"]
    ]


def is_settled(quota: Object) -> bool:
    """Returns whether a quota is Ready, or has found out why it cannot be. Until then it may limit nothing."""
    return any(
        each["type"] == "Ready" and each["reason"] != "Progressing"
        for each in quota["status"]["conditions"]
    )


def have(request: Callable[[str, str, Object | None], requests.Response], *objects: Object) -> None:
    """`Api.have` for tests without an event loop. `request` takes a method, a path and a body."""

    def has_settled(path: str) -> bool:
        return is_settled(request("GET", path, None).json())

    for obj in objects:
        response = request("POST", path_of(obj), obj)
        assert response.status_code == 201, response.text
    for path in selecting(objects):
        wait_until(partial(has_settled, path))


class Api:
    """Requests below the path of the group version. Nothing is retried, and no status raises an exception."""

    CLIENT_ERRORS = (aiohttp.ClientError,)

    def __init__(self, session: aiohttp.ClientSession) -> None:
        self._session = session

    async def request(self, method: str, path: str, body: object = None, **options: Any) -> Answer:
        where = path if path.startswith("/") else f"{GROUP_PATH}/{path}"
        async with self._session.request(method, where, json=body, **options) as response:
            warnings = tuple(response.headers.getall("Warning", ()))
            return Answer(response.status, await response.json(content_type=None), warnings)

    async def create(self, obj: Object, *, dry_run: bool = False) -> Answer:
        params = {"dryRun": "All"} if dry_run else {}
        return await self.request("POST", path_of(obj), obj, params=params)

    async def have(self, *objects: Object) -> None:
        """Creates objects that a test depends on, and waits until the selectors of quotas apply."""
        for obj in objects:
            answer = await self.create(obj)
            assert answer.status == 201, (obj["kind"], obj["metadata"]["name"], answer)
        for path in selecting(objects):
            await until(partial(self.has_settled, path))

    async def has_settled(self, path: str) -> bool:
        return is_settled((await self.request("GET", path)).body)

    @asynccontextmanager
    async def watch(self, kind: str, namespace: str) -> AsyncIterator[AsyncIterator[Object]]:
        """Yields the events from now on."""
        path = f"{GROUP_PATH}/namespaces/{namespace}/{PLURALS[kind]}"
        version = (await self.request("GET", path)).body["metadata"]["resourceVersion"]
        query = {"watch": "true", "resourceVersion": version}
        async with (
            self._session.get(path, params=query) as response,
            aclosing(decode_json(line).value async for line in response.content) as events,
        ):
            yield events

    async def get(self, kind: str, namespace: str, name: str) -> Answer:
        return await self.request("GET", f"namespaces/{namespace}/{PLURALS[kind]}/{name}")

    async def delete(self, kind: str, namespace: str, name: str) -> Answer:
        return await self.request("DELETE", f"namespaces/{namespace}/{PLURALS[kind]}/{name}")

    async def delete_object(self, obj: Object) -> Answer:
        return await self.request("DELETE", f"{path_of(obj)}/{obj['metadata']['name']}")

    async def update(self, obj: Object, *, dry_run: bool = False) -> Answer:
        params = {"dryRun": "All"} if dry_run else {}
        path = f"{path_of(obj)}/{obj['metadata']['name']}"
        return await self.request("PUT", path, obj, params=params)

    async def patch(self, kind: str, namespace: str, name: str, patch: Object) -> Answer:
        """A merge patch."""
        return await self.request(
            "PATCH",
            f"namespaces/{namespace}/{PLURALS[kind]}/{name}",
            patch,
            headers={"Content-Type": "application/merge-patch+json"},
        )

    async def items(self, kind: str, namespace: str = "") -> list[Object]:
        plural = PLURALS[kind]
        path = f"namespaces/{namespace}/{plural}" if namespace else plural
        answer = await self.request("GET", path)
        assert answer.status == 200, answer
        found: list[Object] = answer.body["items"]
        return found

    async def used(self, namespace: str, quota: str) -> dict[str, str]:
        answer = await self.get("Quota", namespace, quota)
        assert answer.status == 200, answer
        found: dict[str, str] = answer.body["status"]["used"]
        return found

    async def namespace_used(self, namespace: str, quota: str) -> dict[str, str] | None:
        """The `used` of the QuotaUsage of a quota in a namespace; None if there is none."""
        for usage in await self.items("QuotaUsage", namespace):
            if usage["spec"]["quotaRef"]["name"] == quota:
                found: dict[str, str] = usage["status"]["used"]
                return found
        return None
