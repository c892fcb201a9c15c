"""Sends the meter's API requests for claims in batches.

Requests reach the quota server through kube-apiserver. That hop costs more than the quota server's own work,
so batching saves most of the cost.

If no batch is in flight, a request is sent immediately. Requests that arrive in the meantime form the next
batch, so batches grow with the load, and nothing waits for a timer. The server answers each item as soon as
it is done (see `quotaapi.apiserver.filters.batches`), and each caller gets the same response or error as for
an individual request.

A slow item therefore doesn't delay the other items in its batch, and delays the next batch by at most
`MAX_BATCH_DELAY_SECONDS`. The webhook and the controller each have their own `Batcher`, so that admission
reviews never wait behind the controller's requests.

If a response is lost, every caller that is still waiting gets KubeUnavailable. Its change may or may not have
been stored. Sending it again is safe, because every write of a claim is a compare-and-swap. A request is not
sent if its caller has already given up.
"""

import asyncio
from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, NoReturn
from urllib.parse import urlencode

from apis.meta.encoding import codec
from apis.meta.unstructured import at, list_at
from quotaapi.kube.api_client import KubeClient, warning_texts
from quotaapi.kube.errors import Forbidden, KubeUnavailable, NotFound, error_of
from quotaapi.kube.kube_api import BATCH, MAX_BATCH_ITEMS, TIMEOUT_SECONDS, KubeResponse

MAX_BATCH_DELAY_SECONDS: Final = 0.1
"""The maximum time that the next batch waits for the batch in flight."""

_FULL_CHARACTERS: Final = 96 * 1024
"""The total length of request bodies at which a batch is full.

Even after JSON escaping, a full batch stays below the 256 KiB that a Shoot's meter may send as a tenant.
"""


@dataclass(frozen=True, slots=True)
class _Item:
    request: Mapping[str, str]
    outcome: asyncio.Future[KubeResponse | Exception]

    def end(self, outcome: KubeResponse | Exception) -> None:
        if not self.outcome.done():
            self.outcome.set_result(outcome)


class Batcher:
    """A client that batches the requests for one collection. Requests are only sent while `run` is running.

    At most `limit` requests are queued or in flight. Any further callers wait for a free slot until they time
    out.
    """

    def __init__(self, client: KubeClient, collection: str, limit: int = MAX_BATCH_ITEMS) -> None:
        self._client = client
        self._path = f"{collection}/-/{BATCH}"
        self._slots = asyncio.Semaphore(limit)
        self._queue: deque[_Item] = deque()
        self._has_items = asyncio.Event()

    async def request(
        self,
        method: str,
        path: str,
        body: object = None,
        *,
        query: Mapping[str, str] | None = None,
        content_type: str = "application/json",
    ) -> KubeResponse:
        """Sends a request and returns its response, like `KubeClient.request`. Raises KubeError if it fails."""
        request = {
            "method": method,
            "path": f"{path}?{urlencode(query)}" if query else path,
            "contentType": content_type,
            "body": "" if body is None else codec.encode(body).decode(),
        }
        item = _Item(request, asyncio.get_running_loop().create_future())
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS), self._slots:
                self._queue.append(item)
                self._has_items.set()
                outcome = await item.outcome
        except TimeoutError:
            message = f"no response within {TIMEOUT_SECONDS:g} s"
            raise KubeUnavailable(message, response_lost=True) from None
        if isinstance(outcome, Exception):
            raise outcome
        if not 200 <= outcome.status < 300:
            raise error_of(outcome)
        return outcome

    async def run(self) -> NoReturn:
        async with asyncio.TaskGroup() as tasks:
            while True:
                await self._has_items.wait()
                if batch := self._take():
                    sending = tasks.create_task(self._send(batch))
                    await asyncio.wait([sending], timeout=MAX_BATCH_DELAY_SECONDS)

    def _take(self) -> list[_Item]:
        batch = list[_Item]()
        size = 0
        while self._queue and size < _FULL_CHARACTERS:
            item = self._queue.popleft()
            if not item.outcome.cancelled():
                batch.append(item)
                size += len(item.request["body"])
        if not self._queue:
            self._has_items.clear()
        return batch

    async def _send(self, batch: Sequence[_Item]) -> None:
        requests = [item.request for item in batch]
        on_line = partial(_answer, batch)
        failure: Exception = KubeUnavailable("the response is incomplete", response_lost=True)
        try:
            await self._client.request("POST", self._path, requests, on_line=on_line)
        except (Forbidden, NotFound) as error:
            # The meter's roles or the API are gone. That is no verdict on any claim, so the failure policy applies.
            failure = KubeUnavailable(str(error), response_lost=error.response_lost)
        except Exception as error:  # noqa: BLE001 -- The callers raise it. Here it would end the meter.
            failure = error
        for item in batch:
            item.end(failure)


def _answer(batch: Sequence[_Item], line: Any) -> None:
    index = at(line, "index")
    code = at(line, "code")
    if index in range(len(batch)) and isinstance(code, int):
        warnings = warning_texts(list_at(line, "warnings"))
        batch[index].end(KubeResponse(code, at(line, "body"), warnings))
