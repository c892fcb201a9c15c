"""An installation for one scenario: replicas on an etcd, clients, and checks at the end."""

import asyncio
import tempfile
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path

import aiohttp

from tests.faults.footprint import footprint, metrics
from tests.faults.load import Load, attempt, create_quotas
from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.etcd.inspection import assert_exact, verify_in_new_process
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.server.process import ServerProcess

FIGURES = {
    "txns": "quotaapi_etcd_txns_total",
    "failed compares": "quotaapi_etcd_failed_compares_total",
    "lost answers": "quotaapi_etcd_lost_answers_total",
    "admitted": "quotaapi_admission_admitted_total",
    "refused": "quotaapi_admission_refused_total",
    "evaluated again": "quotaapi_admission_conflicts_total",
    "expired": "quotaapi_admission_expired_total",
    "cache loads": "quotaapi_cache_loads_total",
}

LARGE_DATABASE = (f"--quota-backend-bytes={8 << 30}",)
"""Arguments for an etcd with enough space for ten minutes of heavy load."""

WRITE_SECONDS = 30
"""A write cannot run for longer than this after its client got 504."""


@dataclass(frozen=True, slots=True)
class Bounds:
    """The sizes of a scenario. Each scenario uses some of them.

    rounds          how often the fault happens
    pause_seconds   how long it lasts
    clients         clients that write during the scenario
    load_seconds    their minimum working time
    shoots          shoots per namespace
    writes          total number of writes
    window          events that a server keeps for resuming watches
    listers         clients that list `objects` objects at the same time
    verify_seconds  interval between verifications; 0: only one at the end
    """

    rounds: int = 2
    pause_seconds: float = 3.0
    clients: int = 12
    load_seconds: float = 0.0
    watchers: int = 40
    namespaces: int = 5
    shoots: int = 10
    writes: int = 2_400
    window: int = 200
    connections: int = 300
    listers: int = 60
    objects: int = 5_000
    verify_seconds: float = 0.0
    seed: int = 1
    say: Callable[[str], None] = lambda _text: None


@dataclass(slots=True)
class Rig:
    """A running installation.

    `etcd_url` is etcd's own address, without a proxy. `tolerated` lists the lines that the logs may contain.
    """

    servers: Sequence[ServerProcess]
    sessions: Sequence[aiohttp.ClientSession]
    etcd_url: str
    bounds: Bounds
    tolerated: tuple[str, ...] = ()
    _loads: int = field(default=0)
    _verified: int = field(default=0)
    """All revisions up to this one have been verified."""

    @property
    def apis(self) -> Sequence[Api]:
        return [Api(session) for session in self.sessions]

    @asynccontextmanager
    async def load(self) -> AsyncIterator[Load]:
        """Clients send requests while the block runs. Afterwards all their responses are checked."""
        async with self.unchecked_load() as load:
            yield load
        await self._wait_for_writes()
        for number, api in enumerate(self.apis):
            mine = [shoot for shoot in await api.items("Shoot") if shoot["metadata"]["name"].startswith(f"{load.run}-")]
            problems = load.checker.reconcile(mine)
            assert not problems, (f"replica {number}", problems[:20], load.checker.summary())
        await self._compare_caches()
        await self.empty()

    @asynccontextmanager
    async def unchecked_load(self) -> AsyncIterator[Load]:
        """Like `load`, but without the final checks."""
        self._loads += 1
        load = Load(self.apis, seed=self.bounds.seed + self._loads, clients=self.bounds.clients, run=f"r{self._loads}")
        async with load.running():
            yield load
        self.bounds.say(load.summary())

    async def _wait_for_writes(self) -> None:
        """Wait until the replicas are ready, and until writes whose clients got 504 have ended."""
        await self.ready()
        async with asyncio.timeout(WRITE_SECONDS):
            while any([await writes_running(session) for session in self.sessions]):
                await asyncio.sleep(0.1)  # polls another process

    async def ready(self) -> None:
        for server in self.servers:
            await asyncio.to_thread(server.wait_ready, 60)

    async def _compare_caches(self) -> None:
        """Assert that the watch cache of each replica is equal to etcd's content."""
        for path in ("shoots", "quotas", "quotausages", "crosssecretbindings"):
            for number, api in enumerate(self.apis):
                newest = await _versions(api, path)
                cached = await _versions(api, f"{path}?resourceVersion=0")
                for _ in range(50):
                    if newest == cached:
                        break
                    await asyncio.sleep(0.1)  # polls another process
                    newest = await _versions(api, path)
                    cached = await _versions(api, f"{path}?resourceVersion=0")
                assert newest == cached, f"the cache of replica {number} differs in {path}"

    async def empty(self) -> None:
        """Delete every shoot, and assert that all ledgers are zero."""
        api = self.apis[0]
        shoots = await api.items("Shoot")
        for start in range(0, len(shoots), 20):
            answers = await asyncio.gather(*(self._delete_with_retries(shoot) for shoot in shoots[start : start + 20]))
            assert {answer.status for answer in answers} <= {200, 404}, answers
        for api in self.apis:
            assert await api.items("Shoot") == []
            assert await api.items("QuotaUsage") == []
            assert set((await api.used("garden-trial", "total")).values()) == {"0"}

    async def _delete_with_retries(self, shoot: Object) -> Answer:
        api = self.apis[0]
        outcome: object = None
        for _ in range(20):
            outcome = await attempt(api.delete_object(shoot))
            if isinstance(outcome, Answer) and outcome.status not in {429, 503, 504, 507}:
                return outcome
            await asyncio.sleep(0.5)
        raise AssertionError(f"cannot delete {shoot['metadata']['name']}: {outcome}")

    def verify(self) -> dict[str, int]:
        """Verify every revision that has not been verified yet and that etcd still has."""
        since = ("--from-revision", str(self._verified)) if self._verified else ()
        return assert_exact(self.etcd_url, *since, run=verify_in_new_process)

    @asynccontextmanager
    async def verified_continuously(self) -> AsyncIterator[None]:
        """Verify regularly while the block runs, so that no revision is compacted before it is verified."""
        if not self.bounds.verify_seconds:
            yield
            return
        async with asyncio.TaskGroup() as group:
            verifying = group.create_task(self._verify_repeatedly())
            yield
            verifying.cancel()

    async def _verify_repeatedly(self) -> None:
        revisions = changes = 0
        try:
            while True:
                await asyncio.sleep(self.bounds.verify_seconds)
                found = await asyncio.to_thread(self.verify)
                self._verified = found["lastRevision"]
                revisions += found["revisions"]
                changes += found["changes"]
        finally:
            self.bounds.say(f"verified {revisions} revisions with {changes} changes")

    async def figures(self) -> str:
        """Metrics and resource usage of each replica."""
        told = []
        for number, server in enumerate(self.servers):
            # A new session, because the old one may have connections that the server has closed.
            async with server.client() as session:
                found = await metrics(session)
                size = await footprint(session, server.pid)
            counted = (f"{what} {found[name]:.0f}" for what, name in FIGURES.items())
            lag = found["quotaapi_event_loop_lag_seconds_max"] * 1000
            told.append(f"replica {number}: {', '.join(counted)}, lag {lag:.0f} ms, {size.text()}")
        return "; ".join(told)

    def check_logs(self) -> None:
        for server in self.servers:
            log = server.log()
            for line in self.tolerated:
                log = log.replace(line, "")
            assert "Traceback" not in log, log[log.index("Traceback") - 500 :][:5000]


@asynccontextmanager
async def rig(
    etcd_url: str,
    bounds: Bounds,
    *,
    replicas: int = 1,
    etcd_servers: Sequence[str] = (),
    arguments: Sequence[str] = (),
    environment: Mapping[str, str] | None = None,
    shoot_limit: int = 60,
) -> AsyncIterator[Rig]:
    """Start replicas and create quotas. `etcd_servers`: the address of etcd for each replica, e.g. a proxy.

    At the end, verifies every revision and asserts that no log has a traceback.
    """
    async with AsyncExitStack() as ending:
        directory = Path(ending.enter_context(tempfile.TemporaryDirectory(prefix="faults-")))
        sessions = []
        servers = [
            ServerProcess(
                directory / f"replica-{number}",
                etcd_servers=etcd_servers[number] if etcd_servers else etcd_url,
                arguments=arguments,
                environment=environment,
            )
            for number in range(replicas)
        ]
        for server in servers:
            ending.callback(server.kill9)
            await asyncio.to_thread(server.start)
        for server in servers:
            places = max(100, bounds.clients + bounds.watchers + 20)
            session = await ending.enter_async_context(server.client(connections=places))
            # Otherwise aiohttp repeats a DELETE by itself, and the result of the first one is lost.
            session._retry_connection = False
            sessions.append(session)
        built = Rig(servers, sessions, etcd_url, bounds)
        await create_quotas(built.apis[0], shoot_limit=shoot_limit)
        bounds.say(await built.figures())
        yield built
        await built.ready()
        bounds.say(await built.figures())
        # Before the verification, because servers compact the history that it reads.
        for server in servers:
            await asyncio.to_thread(server.stop)
        built.check_logs()
        await asyncio.to_thread(built.verify)


@asynccontextmanager
async def one_etcd(**options: object) -> AsyncIterator[EtcdProcess]:
    """A new etcd for one scenario."""
    with tempfile.TemporaryDirectory(prefix="faults-etcd-") as directory:
        etcd = EtcdProcess(Path(directory), **options)  # type: ignore[arg-type]  # its own options
        try:
            await asyncio.to_thread(etcd.start)
            yield etcd
        finally:
            etcd.resume_if_paused()
            etcd.stop()


async def writes_running(session: aiohttp.ClientSession) -> int:
    return int((await metrics(session))["quotaapi_writes_running"])


async def _versions(api: Api, path: str) -> dict[str, str]:
    answer = await api.request("GET", path)
    assert answer.status == 200, answer
    return {
        f"{obj['metadata']['namespace']}/{obj['metadata']['name']}": obj["metadata"]["resourceVersion"]
        for obj in answer.body["items"]
    }
