"""Clients that create, resize, read and delete shoots on shared quotas, and check every response.

Each client only uses its own objects, so their state follows from the responses that it got. Names are never reused.
"""

import asyncio
import random
from array import array
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager

import aiohttp

from tests.faults.response_checker import LABEL, Outcome, ResponseChecker
from tests.helpers.clients.api import Answer, Api
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot, a_worker

NAMESPACES = ("garden-a", "garden-b", "garden-c")
TOTAL = "total"
EACH = "each"
PAUSE_SECONDS = 0.2
"""The maximum pause before a retry."""


async def create_quotas(api: Api, *, shoot_limit: int = 60) -> None:
    """Create a quota of each scope, and a binding to both in each namespace."""
    await api.have(
        a_profile(),
        a_quota(name=TOTAL, metrics={"shoots": str(shoot_limit), "cpu": str(shoot_limit * 3)}),
        a_quota(name=EACH, scope="project", metrics={"cpu": str(shoot_limit), "shoots": str(shoot_limit // 2)}),
        *(a_binding(namespace=namespace, quotas=[TOTAL, EACH]) for namespace in NAMESPACES),
    )


class Load:
    """`apis`: one per replica. Each client uses all of them at random."""

    def __init__(self, apis: Sequence[Api], *, seed: int, clients: int = 12, run: str = "r") -> None:
        self.checker = ResponseChecker()
        self._apis = apis
        self._seed = seed
        self._clients = clients
        self.run = run
        """Prefix of all names."""
        self._stop = asyncio.Event()
        self._answers = 0
        self._waits = array("f")
        """Latency in seconds of each request that was answered."""
        self._of_client = [0] * clients
        """Number of responses per client."""
        self._marks: list[tuple[int, Callable[[], None]]] = []

    @property
    def answers(self) -> int:
        return self._answers

    def summary(self) -> str:
        """Responses by verb and status, latencies, and how evenly the clients were served."""
        waits = sorted(self._waits) or [0.0]
        half, late, last = (waits[int((len(waits) - 1) * part)] for part in (0.5, 0.99, 1))
        return (
            f"{self.checker.summary()}; seconds p50 {half:.3f}, p99 {late:.3f}, longest {last:.3f}; "
            f"{min(self._of_client)} to {max(self._of_client)} answers a client"
        )

    def stop(self) -> None:
        """Send no more requests. Leaving `running` has the same effect."""
        self._stop.set()

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Clients send requests while the block runs. Leaving it waits for their last responses."""
        async with asyncio.TaskGroup() as group:
            for number in range(self._clients):
                group.create_task(self._client(number))
            try:
                yield
            finally:
                self._stop.set()

    async def some_answers(self, count: int, *, seconds: float = 60) -> None:
        """Wait for `count` more responses that are neither 429 nor a 5xx."""
        reached = asyncio.Event()
        self._marks.append((self._answers + count, reached.set))
        async with asyncio.timeout(seconds):
            await reached.wait()

    async def _client(self, number: int) -> None:
        rng = random.Random(self._seed * 1000 + number)
        loop = asyncio.get_running_loop()
        mine: list[tuple[str, str]] = []
        serial = 0
        while not self._stop.is_set():
            api = rng.choice(self._apis)
            roll = rng.random()
            began = loop.time()
            if not mine or roll < 0.45:
                serial += 1
                name = f"{self.run}-{number}-{serial}"
                outcome = await self._create(api, rng, name, mine)
            else:
                outcome = await self._use_existing(api, rng, roll, mine)
            self._answered(outcome)
            if isinstance(outcome, Answer):
                self._waits.append(loop.time() - began)
                self._of_client[number] += 1
            if not isinstance(outcome, Answer) or outcome.status in {429, 503, 504, 507}:
                await asyncio.sleep(PAUSE_SECONDS * rng.random())

    async def _create(self, api: Api, rng: random.Random, name: str, mine: list[tuple[str, str]]) -> Outcome:
        namespace = rng.choice(NAMESPACES)
        shoot = a_shoot(name=name, namespace=namespace)
        token = f"{name}-{rng.randrange(1 << 30)}"
        shoot["metadata"]["labels"] = {LABEL: token}
        outcome = await attempt(api.create(shoot))
        if self.checker.created(name, token, 1, outcome):
            mine.append((namespace, name))
        return outcome

    async def _use_existing(self, api: Api, rng: random.Random, roll: float, mine: list[tuple[str, str]]) -> Outcome:
        index = rng.randrange(len(mine))
        namespace, name = mine[index]
        if roll < 0.6:
            size = rng.randint(1, 3)
            body = {"spec": {"cloud": {"aws": {"workers": [a_worker(maximum=size)]}}}}
            outcome = await attempt(api.patch("Shoot", namespace, name, body))
            self.checker.resized(name, size, outcome)
        elif roll < 0.75:
            outcome = await attempt(api.get("Shoot", namespace, name))
            self.checker.read(name, outcome)
        else:
            outcome = await attempt(api.delete("Shoot", namespace, name))
            self.checker.deleted(name, outcome)
            if isinstance(outcome, Answer) and outcome.status == 200:
                del mine[index]
        if name in self.checker.objects and not self.checker.objects[name].known:
            # Its state is unknown from now on, so no client uses it again. It is checked at the end.
            mine[:] = [entry for entry in mine if entry[1] != name]
        return outcome

    def _answered(self, outcome: Outcome) -> None:
        if not isinstance(outcome, Answer) or outcome.status >= 429:
            return
        self._answers += 1
        for count, action in tuple(self._marks):
            if self._answers >= count:
                self._marks.remove((count, action))
                action()


async def attempt(call: Awaitable[Answer]) -> Outcome:
    """The response, or the exception if there is none."""
    try:
        return await call
    except (OSError, ValueError, TimeoutError, aiohttp.ClientError) as error:
        return error
