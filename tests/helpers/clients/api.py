"""A test client for the quota API, which uses plain HTTP and JSON."""

from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import aclosing, asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import aiohttp
import requests

from apis.garden.v1beta1.quotas.refusal_causes import Shortage, shortages_of
from apis.meta.encoding.codec import decode_json
from tests.helpers.server.process import GROUP_PATH
from tests.helpers.waiting import until, wait_until

Object = dict[str, Any]

PLURALS = {
    "AppliedQuota": "appliedquotas",
    "CloudProfile": "cloudprofiles",
    "Correction": "corrections",
    "CrossSecretBinding": "crosssecretbindings",
    "Meter": "meters",
    "MeteredCluster": "meteredclusters",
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
        """The error message if the body is a Status, and otherwise an empty string."""
        text: str = self.body.get("message", "")
        return text

    @property
    def causes(self) -> list[tuple[str, str]]:
        """The field and the reason of each cause in a Status, such as `("spec.scope", "FieldValueRequired")`."""
        return [(cause.get("field", ""), cause["reason"]) for cause in self._raw_causes()]

    @property
    def shortages(self) -> list[Shortage]:
        """The limits and budgets that refused the request, with their amounts."""
        return shortages_of(self._raw_causes())

    def _raw_causes(self) -> list[Object]:
        return list(self.body.get("details", {}).get("causes", ()))

    def __repr__(self) -> str:
        return f"<{self.status} {self.body.get('kind')} {self.message[:300]}>"


def path_of(obj: Object) -> str:
    """Returns the path of the collection that an object belongs to."""
    plural = PLURALS[obj["kind"]]
    namespace = obj["metadata"].get("namespace")
    return f"namespaces/{namespace}/{plural}" if namespace else plural


def selecting(objects: Iterable[Object]) -> list[str]:
    """Returns the paths of the given objects that are quotas with a namespace selector."""
    return [
        f"{path_of(obj)}/{obj['metadata']['name']}"
        for obj in objects
        if obj["kind"] == "Quota" and "namespaceSelector" in obj["spec"]
    ]


def is_settled(quota: Object) -> bool:
    """Returns whether a quota is Ready or reports why it can't be. Until then, it might not be enforced."""
    return any(
        condition["type"] == "Ready" and condition["reason"] != "Progressing"
        for condition in quota["status"]["conditions"]
    )


def have(request: Callable[[str, str, Object | None], requests.Response], *objects: Object) -> None:
    """Creates objects like `Api.have`, but synchronously. `request` is called with a method, a path and a body."""

    def has_settled(path: str) -> bool:
        return is_settled(request("GET", path, None).json())

    for obj in objects:
        response = request("POST", path_of(obj), obj)
        assert response.status_code == 201, response.text
    for path in selecting(objects):
        wait_until(partial(has_settled, path))


class Api:
    """An asynchronous client for the quota API. Relative paths start at the API group version.

    It never retries a request, and it returns error responses instead of raising exceptions.
    """

    CLIENT_ERRORS = (aiohttp.ClientError,)

    def __init__(self, session: aiohttp.ClientSession) -> None:
        self._session = session

    @property
    def session(self) -> aiohttp.ClientSession:
        return self._session

    async def request(self, method: str, path: str, body: object = None, **options: Any) -> Answer:
        where = path if path.startswith("/") else f"{GROUP_PATH}/{path}"
        async with self._session.request(method, where, json=body, **options) as response:
            warnings = tuple(response.headers.getall("Warning", ()))
            return Answer(response.status, await response.json(content_type=None), warnings)

    async def create(self, obj: Object, *, dry_run: bool = False) -> Answer:
        params = {"dryRun": "All"} if dry_run else {}
        return await self.request("POST", path_of(obj), obj, params=params)

    async def have(self, *objects: Object) -> None:
        """Creates the objects that a test depends on.

        It waits until the quotas' namespace selectors have taken effect.
        """
        for obj in objects:
            answer = await self.create(obj)
            assert answer.status == 201, (obj["kind"], obj["metadata"]["name"], answer)
        for path in selecting(objects):
            await until(partial(self.has_settled, path))

    async def has_settled(self, path: str) -> bool:
        return is_settled((await self.request("GET", path)).body)

    @asynccontextmanager
    async def watch(self, kind: str, namespace: str) -> AsyncIterator[AsyncIterator[Object]]:
        """Starts a watch at the current resource version, and yields an iterator over its events."""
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
        """Updates an object with a JSON merge patch."""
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
        """Returns a namespace's usage of a quota, as reported by its QuotaUsage, or None if there is no QuotaUsage."""
        for usage in await self.items("QuotaUsage", namespace):
            if usage["spec"]["quotaRef"]["name"] == quota:
                found: dict[str, str] = usage["status"]["used"]
                return found
        return None
