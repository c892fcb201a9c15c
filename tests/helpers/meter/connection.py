"""A client for a meter that runs in the test's process. Holding up its requests imitates a very large cluster."""

from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from typing import Any

from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeError, KubeUnavailable
from quotaapi.kube.kube_api import KubeResponse
from tests.helpers.waiting import until


class Connection:
    """Holds up the requests whose path and query match `holds`. While `is_cut`, an event breaks a watch of claims."""

    def __init__(self, client: KubeClient) -> None:
        self.client = client
        self.server = client.server
        self.holds: Callable[[str, Object], bool] = lambda _path, _query: False
        self.held = 0
        self.is_cut = False
        self.watch_ends: list[str] = []
        """For each watch that has ended, the type of its last event (if any), or `broken`."""

    async def request(self, method: str, path: str, *body: Any, **options: Any) -> KubeResponse:
        query = options.get("query") or {}
        self.held += self.holds(path, query)
        await until(lambda: not self.holds(path, query))
        return await self.client.request(method, path, *body, **options)

    async def watch(self, path: str, **options: Any) -> AsyncGenerator[Object]:
        last = ""
        try:
            async with aclosing(self.client.watch(path, **options)) as events:
                async for event in events:
                    if self.is_cut and path.endswith("/quotaclaims"):
                        raise KubeUnavailable("connection reset")
                    last = event["type"]
                    yield event
        except KubeError:
            last = "broken"
            raise
        finally:
            self.watch_ends.append(last)
