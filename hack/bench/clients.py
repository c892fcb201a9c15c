"""HTTP clients for the tasks that wrk can't do: preparing a server, listing, watching, and leaving responses unread."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from itertools import starmap
from urllib.parse import urlencode

import aiohttp

from hack.bench.servers import TOKEN, BenchError, Etcd, Server
from hack.bench.workloads import Object, Workload, Write

STORED = "stored-"
"""The objects that `fill` creates are named with this prefix and a number, starting at 0."""

_FILL_CONNECTIONS = 100
_CONNECTING_AT_ONCE = 50
_CONFLICT_RETRIES = 10
_TIMEOUT_SECONDS = 120
_RESPONSE_SECONDS = 900
_READY_SECONDS = 600
_POLL_SECONDS = 0.5
_SAMPLE_SECONDS = 0.05
_SUFFIXES = {"k": "000", "M": "000000"}


@dataclass(slots=True)
class Observation:
    """A server's peak memory under load, and the latency of the GET requests that another client sent meanwhile."""

    peak_mb: float = 0.0
    get_ms: list[float] = field(default_factory=list)


async def prepare(server: Server, *more: Workload) -> None:
    """Creates the quotas of the server's workloads and `more`, and waits until their collections are served."""
    async with session_for(server) as session, asyncio.timeout(_TIMEOUT_SECONDS):
        for workload in (*server.workloads, *more):
            for write in workload.setup:
                await _request(session, write.method, write.path, write.body)
            while not await _is_served(session, workload.collection):  # noqa: ASYNC110 -- polls another process
                await asyncio.sleep(_POLL_SECONDS)


async def seconds_until_ready(server: Server, write: Write) -> float:
    """Creates a Meter or a quota with a namespace selector, and returns the seconds until it becomes Ready."""
    async with session_for(server) as session, asyncio.timeout(_READY_SECONDS):
        start = time.perf_counter()
        await _request(session, write.method, write.path, write.body)
        while True:
            obj = await _request(session, "GET", f"{write.path}/{write.body['metadata']['name']}")
            conditions = obj.get("status", {}).get("conditions", ())
            if ("Ready", "True") in ((c["type"], c["status"]) for c in conditions):
                return time.perf_counter() - start
            await asyncio.sleep(_SAMPLE_SECONDS)


async def fill(server: Server, count: int, collections: Sequence[str], build: Callable[[str], Object]) -> None:
    """Creates exactly `count` objects, divided evenly among the collections, which are filled in order."""
    writes = (
        Write(collections[number * len(collections) // count], build(f"{STORED}{number}")) for number in range(count)
    )
    await send(server, writes)


async def send(server: Server, writes: Iterable[Write], connections: int = _FILL_CONNECTIONS) -> None:
    """Sends each API request once. The requests stay in order only if there is a single connection."""

    async def work(session: aiohttp.ClientSession, remaining: Iterator[Write]) -> None:
        for write in remaining:
            await _request(session, write.method, write.path, write.body)

    remaining = iter(writes)
    async with session_for(server) as session, asyncio.TaskGroup() as tasks:
        for _ in range(connections):
            tasks.create_task(work(session, remaining))


async def send_in(session: aiohttp.ClientSession, write: Write) -> None:
    """Sends one API request over a session's connections. Raises BenchError if it fails."""
    await _request(session, write.method, write.path, write.body)


async def send_paced(server: Server, lives: Iterable[Sequence[Write]], per_second: float, pause_seconds: float) -> None:
    """Sends sequences of API requests, starting `per_second` new sequences every second.

    Within a sequence, consecutive requests are `pause_seconds` apart.
    """

    async def live(session: aiohttp.ClientSession, writes: Sequence[Write]) -> None:
        for number, write in enumerate(writes):
            await asyncio.sleep(pause_seconds if number else 0)
            await _request(session, write.method, write.path, write.body)

    async with session_for(server) as session, asyncio.TaskGroup() as tasks:
        for writes in lives:
            tasks.create_task(live(session, writes))
            await asyncio.sleep(1 / per_second)


async def latencies_ms(server: Server, writes: Iterable[Write]) -> list[float]:
    """Sends API requests one by one, with a pause after each, and returns how long each of them took."""
    latencies = []
    async with session_for(server) as session:
        await _request(session, "GET", "/version")  # opens the connection
        for write in writes:
            start = time.perf_counter()
            await _request(session, write.method, write.path, write.body)
            latencies.append(_ms_since(start))
            await asyncio.sleep(_SAMPLE_SECONDS)
    return latencies


async def request(server: Server | Etcd, method: str, path: str, body: Object | None = None) -> Object:
    """Sends a request and returns the JSON body of the response. Raises BenchError if the request fails."""
    async with session_for(server) as session:
        return await _request(session, method, path, body)


async def read_pages(server: Server, paths_by_user: Mapping[str, str]) -> None:
    """Reads all pages of one list for each user, all at once. Each path must have a query."""

    async def read(user: str, path: str) -> None:
        async with session_for(server) as session:
            session.headers.update({"Impersonate-User": user, "Impersonate-Group": "system:masters"})
            page = await _request(session, "GET", path)
            while token := page["metadata"].get("continue"):
                page = await _request(session, "GET", f"{path}&{urlencode({'continue': token})}")

    await asyncio.gather(*starmap(read, paths_by_user.items()))


async def read_text(server: Server, path: str) -> str:
    """Returns the body of a response that isn't JSON."""
    async with session_for(server) as session, session.get(path, raise_for_status=True) as response:
        return await response.text()


async def list_ms(server: Server) -> float:
    """Returns how long an uncompressed list of all shoots takes, up to its last byte."""
    async with session_for(server) as session:
        await _touch(session, server)  # opens the connection, and invalidates any cached list
        start = time.perf_counter()
        async with session.get(server.shoots.collection, raise_for_status=True) as response:
            async for _ in response.content.iter_any():
                pass
        return _ms_since(start)


async def watch(server: Server, watchers: int, events: int) -> tuple[list[float], Observation]:
    """Updates a Shoot `events` times while `watchers` connections are watching all Shoots.

    Returns the milliseconds from sending each update until the last watcher received its event, and an
    Observation of the server during that time.
    """
    delays = []
    async with session_for(server) as session, _observed(server) as observation:
        path = f"{server.shoots.collection}?watch=true"
        version = await _touch(session, server)
        async with _responses(session, f"{path}&resourceVersion={version}", watchers) as streams:
            for _ in range(events):
                start = time.perf_counter()
                version = await _touch(session, server)
                for stream in streams:
                    if f'"{version}"'.encode() not in await stream.readline():
                        raise BenchError(f"a watcher of {server.name} missed version {version}")
                delays.append(_ms_since(start))
    return delays, observation


async def leave_lists_unread(server: Server, lists: int, seconds: float) -> Observation:
    """Sends `lists` requests to list all Shoots, and keeps the connections open without reading the responses."""
    async with (
        session_for(server) as session,
        _observed(server) as observation,
        _responses(session, server.shoots.collection, lists),
    ):
        await asyncio.sleep(seconds)
    return observation


async def usage(server: Server, workload: Workload) -> tuple[int, int]:
    """Returns the number of objects that the quota counts, and the number that exist.

    It waits until both have stopped changing.
    """
    previous = None
    async with session_for(server) as session, asyncio.timeout(_TIMEOUT_SECONDS):
        while (current := await _read_usage(session, workload)) != previous:
            previous = current
            await asyncio.sleep(_POLL_SECONDS)
    return current


async def used(server: Server, workload: Workload) -> int:
    """Returns how many objects the quota counts."""
    return _used(await request(server, "GET", workload.quota), workload)


async def count_objects(server: Server, workload: Workload) -> int:
    """Returns how many objects exist."""
    async with session_for(server) as session:
        return await _count_objects(session, workload)


async def _count_objects(session: aiohttp.ClientSession, workload: Workload) -> int:
    page = await _request(session, "GET", f"{workload.collection}?limit=1")
    return len(page["items"]) + int(page["metadata"].get("remainingItemCount", 0))


async def _read_usage(session: aiohttp.ClientSession, workload: Workload) -> tuple[int, int]:
    quota = await _request(session, "GET", workload.quota)
    return _used(quota, workload), await _count_objects(session, workload)


def _used(quota: Object, workload: Workload) -> int:
    return int(quota["status"]["used"][workload.metric].translate(str.maketrans(_SUFFIXES)))


@asynccontextmanager
async def _observed(server: Server) -> AsyncIterator[Observation]:
    """Samples the server's memory and sends GETs for as long as the block runs."""
    observation = Observation()

    async def sample() -> None:
        while True:
            observation.peak_mb = max(observation.peak_mb, server.resident_mb())
            await asyncio.sleep(_SAMPLE_SECONDS)

    async def read() -> None:
        while True:
            start = time.perf_counter()
            await _request(session, "GET", path)
            observation.get_ms.append(_ms_since(start))
            await asyncio.sleep(_SAMPLE_SECONDS)

    path = f"{server.shoots.collection}/{STORED}0"
    async with session_for(server) as session, asyncio.TaskGroup() as tasks:
        await _request(session, "GET", path)  # keeps the handshake out of the first measurement
        background = [tasks.create_task(sample()), tasks.create_task(read())]
        yield observation
        for task in background:
            task.cancel()


@asynccontextmanager
async def _responses(
    session: aiohttp.ClientSession, path: str, count: int
) -> AsyncIterator[list[aiohttp.StreamReader]]:
    """Sends `count` GETs. Yields their bodies as soon as all headers have arrived."""
    connecting = asyncio.Semaphore(_CONNECTING_AT_ONCE)

    async def start() -> aiohttp.StreamReader:
        async with connecting:
            response = await stack.enter_async_context(session.get(path, raise_for_status=True))
            return response.content

    async with AsyncExitStack() as stack:
        async with asyncio.TaskGroup() as tasks:
            started = [tasks.create_task(start()) for _ in range(count)]
        yield [task.result() for task in started]


def session_for(server: Server | Etcd) -> aiohttp.ClientSession:
    """Returns a session with the administrator's credentials, and without a limit on its connections."""
    credentials = {"Authorization": f"Bearer {TOKEN}"} if isinstance(server, Server) else {}
    return aiohttp.ClientSession(
        server.url,
        connector=aiohttp.TCPConnector(ssl=False, limit=0),
        headers=credentials | {"Accept-Encoding": "identity"},
        timeout=aiohttp.ClientTimeout(connect=_TIMEOUT_SECONDS, sock_read=_RESPONSE_SECONDS),
    )


async def _request(session: aiohttp.ClientSession, method: str, path: str, body: Object | None = None) -> Object:
    """Sends a request and returns the body of its successful response. A PATCH is sent as a merge patch.

    Conflicts are retried, because kube-apiserver returns one when it fails to update a ResourceQuota.
    """
    headers = {"Content-Type": "application/merge-patch+json"} if method == "PATCH" else {}
    retries = _CONFLICT_RETRIES
    while True:
        async with session.request(method, path, json=body, headers=headers) as response:
            answer: Object = await response.json()
        if response.ok:
            return answer
        if answer.get("reason") != "Conflict" or not retries:
            raise BenchError(f"{method} {response.url}: {response.status} {answer.get('message')}")
        retries -= 1


async def _is_served(session: aiohttp.ClientSession, path: str) -> bool:
    async with session.get(path) as response:
        return response.ok


async def _touch(session: aiohttp.ClientSession, server: Server) -> str:
    """Changes an annotation of the first shoot, and returns its new resourceVersion."""
    patch = {"metadata": {"annotations": {"touched": str(time.time_ns())}}}
    shoot = await _request(session, "PATCH", f"{server.shoots.collection}/{STORED}0", patch)
    return str(shoot["metadata"]["resourceVersion"])


def _ms_since(start: float) -> float:
    return (time.perf_counter() - start) * 1e3
