"""Two teams that keep working during each event. They share the company's quota with all other pods.

The team `full` is at its limit. It deletes a pod and creates its replacement, and then asks for one more, which must be
refused. The team `roomy` is far below its limit. It keeps creating pods, and deletes its old ones so that all events
see a cluster of the same size. Like a ReplicaSet, both use a new name for each attempt.
"""

import asyncio
import threading
import time
from collections import deque
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from http import HTTPStatus
from itertools import count

import aiohttp

from hack.bench import clients, pods
from hack.bench.events.hub import Hub
from hack.bench.events.population import node_name
from hack.bench.members import API
from hack.bench.servers import BenchError
from hack.bench.workloads import Write, manifest

FULL = "full"
ROOMY = "roomy"
_PODS = 5
_LIMITS = {FULL: _PODS, ROOMY: 10_000}
_PAUSE_SECONDS = 0.5
_REACTION_SECONDS = 0.25
"""How long after a deletion the replacement is created."""


@dataclass(frozen=True, slots=True)
class Attempt:
    """A request to create a pod. `sent` and `answered` are monotonic times, and `causes` has the causes' reasons."""

    team: str
    time: datetime
    sent: float
    answered: float
    status: int
    causes: tuple[str, ...]
    message: str

    @property
    def is_admitted(self) -> bool:
        return self.status == HTTPStatus.CREATED


@dataclass(slots=True)
class Experience:
    """What the teams saw during one event. A release lasts from a deletion until the replacement is admitted."""

    fitting: list[Attempt] = field(default_factory=list)
    excessive: list[Attempt] = field(default_factory=list)
    release_seconds: list[float] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)

    def obstacle(self, since: float) -> str:
        """Names a team that has had no pod admitted since a monotonic time, or returns an empty string."""
        served = {attempt.team for attempt in self.fitting if attempt.is_admitted and attempt.answered > since}
        return next((f"the team {team} gets no pods" for team in _LIMITS if team not in served), "")


class Teams:
    """Creates the teams' namespaces, quotas and first pods. No meter may have run yet."""

    def __init__(self, hub: Hub) -> None:
        self._api = hub.api
        self._teams = [_Team(name) for name in _LIMITS]
        asyncio.run(clients.send(hub.api, (write for team in self._teams for write in team.setup()), connections=1))

    @contextmanager
    def working(self) -> Iterator[Experience]:
        """Lets the teams work in the background for as long as the block runs."""
        experience = Experience()
        done = threading.Event()
        with ThreadPoolExecutor() as threads:
            work = [threads.submit(asyncio.run, self._work(team, experience, done)) for team in self._teams]
            try:
                yield experience
            finally:
                done.set()
            for future in work:
                future.result()

    async def _work(self, team: _Team, experience: Experience, done: threading.Event) -> None:
        team.deleted_at = time.monotonic()
        async with clients.session_for(self._api) as session:
            while not done.is_set():
                try:
                    await team.replace_pod(session, experience)
                except (BenchError, aiohttp.ClientError, TimeoutError) as error:
                    experience.errors.append(f"{datetime.now(UTC):%T} {team.name}: {error!r}")
                await asyncio.sleep(_PAUSE_SECONDS)


class _Team:
    def __init__(self, name: str) -> None:
        self.name = name
        self.deleted_at = 0.0
        self._collection = f"/api/v1/namespaces/{name}/pods"
        self._start = pods.life(self._collection, pods.typical_pod)["start"]
        self._names = (f"web-{number}" for number in count())
        self._pods = deque(next(self._names) for _ in range(_PODS))
        self._unwanted: set[str] = set()
        """The pods that may exist, and must be deleted before the next create."""

    def setup(self) -> Iterator[Write]:
        labels = {"team": self.name}
        yield from pods.in_namespace(self.name, labels | pods.METERED).setup
        limits = {"pods": str(_LIMITS[self.name])}
        spec = {"scope": "shared", "namespaceSelector": {"matchLabels": labels}, "metrics": limits}
        yield Write(f"{API}/namespaces/platform/quotas", manifest("Quota", self.name, spec=spec))
        for name in self._pods:
            yield from (self._creation(name), self._start(name))

    async def replace_pod(self, session: aiohttp.ClientSession, experience: Experience) -> None:
        """Deletes the oldest pod unless one is missing already, and tries to create a new one."""
        if len(self._pods) == _PODS:
            self._unwanted.add(self._pods.popleft())
            self.deleted_at = time.monotonic()
        await self._delete_unwanted(session)
        if self.name == FULL:
            await asyncio.sleep(_REACTION_SECONDS)
        name = next(self._names)
        attempt = await self._create(session, name)
        experience.fitting.append(attempt)
        if not attempt.is_admitted:
            return
        self._unwanted.remove(name)
        self._pods.append(name)
        if self.name == FULL:
            experience.release_seconds.append(attempt.answered - self.deleted_at)
            experience.excessive.append(await self._create(session, next(self._names)))
        await clients.send_in(session, self._start(name))

    async def _create(self, session: aiohttp.ClientSession, name: str) -> Attempt:
        now = datetime.now(UTC)
        sent = time.monotonic()
        self._unwanted.add(name)
        async with session.post(self._collection, json=self._creation(name).body) as response:
            body = await response.json()
        if response.status == HTTPStatus.FORBIDDEN:
            self._unwanted.remove(name)
        causes = tuple(cause["reason"] for cause in body.get("details", {}).get("causes", ()) if "reason" in cause)
        return Attempt(self.name, now, sent, time.monotonic(), response.status, causes, body.get("message", ""))

    async def _delete_unwanted(self, session: aiohttp.ClientSession) -> None:
        for name in list(self._unwanted):
            async with session.delete(f"{self._collection}/{name}?gracePeriodSeconds=0") as response:
                text = await response.text()
            if not response.ok and response.status != HTTPStatus.NOT_FOUND:
                raise BenchError(f"deleting {name}: {text}")
            self._unwanted.remove(name)

    def _creation(self, name: str) -> Write:
        pod = pods.typical_pod(name)
        pod["spec"]["nodeName"] = node_name(0)
        return Write(self._collection, pod)
