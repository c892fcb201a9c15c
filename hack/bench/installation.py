"""A new server and etcd for each measurement, and populations of shoots that are created once and copied."""

import asyncio
import shutil
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from hack.bench import fixtures, wrk
from hack.bench.processes import cpu_seconds
from hack.bench.scale import Scale
from tests.etcd_process import EtcdProcess
from tests.harness.api import Api
from tests.harness.etcd import Counters, assert_exact, counters, running_etcd
from tests.harness.server import ServerProcess

LOADED = "load"
"""Prefix of the names of a population's shoots: `load-1-1` and so on."""

_LOAD_CONNECTIONS = 100
_LOAD_SECONDS = 600
_SETTLE_SECONDS, _SETTLE_TURNS = 0.5, 120
_AT_REST = 0.1
"""An idle server uses less than this share of a core."""


@dataclass(frozen=True, slots=True)
class Installation:
    etcd: EtcdProcess
    server: ServerProcess

    def counters(self) -> Counters:
        return counters(self.etcd.endpoint)

    def server_cpu(self) -> float:
        return cpu_seconds(self.server.pid)

    def etcd_cpu(self) -> float:
        return cpu_seconds(self.etcd.pid)

    def settle(self) -> None:
        """Wait until the server is idle. After its start it recounts all ledgers."""
        for _ in range(_SETTLE_TURNS):
            before = self.server_cpu()
            time.sleep(_SETTLE_SECONDS)  # polls another process
            if self.server_cpu() - before < _SETTLE_SECONDS * _AT_REST:
                return
        raise RuntimeError("the server does not become idle")

    def metric(self, name: str) -> float:
        """The value of one of the server's metrics."""
        for line in self.server.request("GET", "/metrics").text.splitlines():
            if line.startswith(f"{name} "):
                return float(line.split()[1])
        raise LookupError(name)

    def with_api(self, work: Callable[[Api], Awaitable[None]]) -> None:
        async def run() -> None:
            async with self.server.client() as session:
                await work(Api(session))

        asyncio.run(run())

    def prepare(self, *, quota: bool = True) -> None:
        self.with_api(lambda api: fixtures.prepare(api, quota=quota))

    def complete(self, shoots: int) -> None:
        """Create what is missing of the first `shoots` shoots, which are read later: when a load ends, each
        connection has an unanswered create, and a slow one none but its first."""
        path = f"namespaces/{fixtures.NAMESPACE}/shoots"
        found = {
            item["metadata"]["name"] for item in self.server.request("GET", path).json()["items"]
        }
        names = (f"{LOADED}-1-{number}" for number in range(1, shoots + 1))
        for shoot in (fixtures.shoot(name) for name in names if name not in found):
            response = self.server.request("POST", path, shoot)
            if response.status_code != 409:  # 409: the unanswered create was still running
                response.raise_for_status()

    def audit(self, *, since: int = 0) -> None:
        """Check every balance at every revision from `since` on (0: the oldest). Raises if one is wrong."""
        assert_exact(self.etcd.endpoint, "--from-revision", str(since))


@contextmanager
def installation(
    data: Path | None = None,
    *,
    arguments: Sequence[str] = (),
    program: Sequence[str] = ("-m", "quotaapi"),
    environment: Mapping[str, str] | None = None,
    start: bool = True,
) -> Iterator[Installation]:
    """`data`: an etcd data directory to start from a copy of. `start`: False if the caller starts the server."""
    with tempfile.TemporaryDirectory(prefix="quotaapi-bench-") as name:
        directory = Path(name)
        if data is not None:
            shutil.copytree(data, directory / "etcd" / "data")
        server_directory = directory / "server"
        with running_etcd(directory / "etcd") as etcd:
            server = ServerProcess(
                server_directory,
                etcd_servers=etcd.endpoint,
                tokens={wrk.TOKEN: "bench"},
                arguments=arguments,
                program=program,
                environment=environment,
            )
            try:
                if start:
                    server.start()
                made = Installation(etcd, server)
                if start and data is not None:
                    made.settle()
                yield made
            finally:
                server.stop()


@dataclass(slots=True)
class Populations:
    """etcd data directories with a given number of shoots, created through the API on first use."""

    directory: Path
    _made: dict[int, Path] = field(default_factory=dict)

    def data(self, shoots: int) -> Path | None:
        """A data directory with at least `shoots` shoots; None if that is 0."""
        if not shoots:
            return None
        if shoots not in self._made:
            self._made[shoots] = self._make(shoots)
        return self._made[shoots]

    def _make(self, shoots: int) -> Path:
        kept = self.directory / str(shoots)
        with installation() as made:
            made.prepare()
            load = wrk.create(
                made.server,
                run=LOADED,
                connections=_LOAD_CONNECTIONS,
                seconds=_LOAD_SECONDS,
                limit=shoots,
            )
            if load.requests < shoots:
                raise RuntimeError(f"too few shoots were created: {load}")
            made.settle()
            made.complete(shoots)
            made.server.stop()
            made.audit()
            made.etcd.stop()
            shutil.copytree(made.etcd.data_directory, kept)
        return kept


@dataclass(frozen=True, slots=True)
class Bench:
    """What every section gets: the size of its loads, populations, and a function that reports progress."""

    scale: Scale
    populations: Populations
    say: Callable[[str], None]
