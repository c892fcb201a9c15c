"""Informers resume at a replica that was down while another one wrote many revisions.

None of them may have to list again, because etcd still has the history. Their events are compared with those of a watch
at the other replica, which was always running.
"""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path

import aiohttp
import pytest

from apis.meta.encoding import codec
from tests.helpers.clients.api import Api, Object
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.network.fault_proxy import FaultProxy, fault_proxy
from tests.helpers.objects.builders import a_quota
from tests.helpers.server.process import GROUP_PATH, ServerProcess
from tests.helpers.waiting import until

WRITES = 1_000
MANY_WRITES = 5_000
WRITERS = 16
SECONDS = 120

Change = tuple[int, str, str]
"""resourceVersion, type, name."""


@dataclass(slots=True)
class Informer:
    """Lists and watches like client-go's reflector.

    It resumes at its version after the end of a stream, and lists again after an error event.

    `selector`: of labels, as the query has it.
    """

    selector: str = ""
    version: int = 0
    lists: int = 0
    bookmarks: list[int] = field(default_factory=list)
    changes: list[Change] = field(default_factory=list)
    names: set[str] = field(default_factory=set)
    faults: list[str] = field(default_factory=list)

    async def run(self, session: aiohttp.ClientSession) -> None:
        """Run until cancelled."""
        while True:
            try:
                if not self.version:
                    await self._list(session)
                await self._watch(session)
            except OSError, TimeoutError, aiohttp.ClientError:
                await asyncio.sleep(0.1)

    async def _list(self, session: aiohttp.ClientSession) -> None:
        answer = await Api(session).request("GET", "quotas", params={"labelSelector": self.selector})
        if answer.status != 200:
            raise TimeoutError
        self.lists += 1
        self.version = int(answer.body["metadata"]["resourceVersion"])
        self.names = {obj["metadata"]["name"] for obj in answer.body["items"]}

    async def _watch(self, session: aiohttp.ClientSession) -> None:
        params = {
            "watch": "1",
            "resourceVersion": str(self.version),
            "labelSelector": self.selector,
            "allowWatchBookmarks": "1",
        }
        forever = aiohttp.ClientTimeout(total=None)
        path = f"{GROUP_PATH}/quotas"
        async with session.get(path, params=params, timeout=forever) as answer:
            if answer.status != 200:
                raise TimeoutError
            while line := await answer.content.readline():
                self._take(codec.decode_json(line).value)

    def _take(self, event: Object) -> None:
        kind = event["type"]
        obj = event["object"]
        if kind == "ERROR":
            self.faults.append(f"{obj.get('code')} {obj.get('message')} at {self.version}")
            self.version = 0
            raise TimeoutError
        version = int(obj["metadata"]["resourceVersion"])
        name = obj["metadata"].get("name", "")
        if version < self.version or (kind != "BOOKMARK" and version == self.version):
            self.faults.append(f"{kind} of {version} after {self.version}")
        self.version = version
        if kind == "BOOKMARK":
            self.bookmarks.append(version)
            return
        if (kind == "ADDED") == (name in self.names):
            self.faults.append(f"{kind} of {name} at {version}")
        (self.names.discard if kind == "DELETED" else self.names.add)(name)
        self.changes.append((version, kind, name))


async def caught_up(api: Api, informers: Sequence[Informer]) -> None:
    """Write one more object, and wait until all informers have received it."""
    last = a_quota(name=f"last-{len(informers[0].changes)}")
    last["metadata"]["labels"] = {"team": "red"}
    answer = await api.create(last)
    version = int(answer.body["metadata"]["resourceVersion"])
    async with asyncio.timeout(SECONDS):
        for informer in informers:
            while informer.version < version:
                await asyncio.sleep(0.1)


async def write(api: Api, writer: int, count: int) -> None:
    """Create, change and delete objects with unique names. Some changes enter or leave the selection."""
    for number in range(count // 5):
        quota = a_quota(name=f"q-{writer}-{number}")
        quota["metadata"]["labels"] = {"team": "red" if number % 2 else "blue"}
        await api.have(quota)
        name = quota["metadata"]["name"]
        for step, team in enumerate(("blue", "red", "red")):
            labels = {"metadata": {"labels": {"team": team, "step": str(step)}}}
            answer = await api.patch("Quota", "garden-trial", name, labels)
            assert answer.status == 200, answer
        answer = await api.delete("Quota", "garden-trial", name)
        assert answer.status == 200, answer


async def write_all(api: Api, count: int) -> None:
    async with asyncio.TaskGroup() as group:
        for writer in range(WRITERS):
            group.create_task(write(api, writer, count // WRITERS))


def selected(changes: Sequence[Change], red: Sequence[Change]) -> None:
    """Assert that `red` has the events of `changes` that a watch of red objects must receive."""
    last: dict[str, str] = {}
    assert [change[0] for change in red] == sorted({change[0] for change in red})
    everything = {(version, name) for version, _, name in changes}
    assert {(version, name) for version, _, name in red} <= everything
    for _, kind, name in red:
        assert (kind == "ADDED") == (last.get(name, "DELETED") == "DELETED"), (kind, name)
        last[name] = kind


@asynccontextmanager
async def two_replicas(
    etcd: EtcdProcess, directory: Path
) -> AsyncIterator[tuple[ServerProcess, ServerProcess, FaultProxy]]:
    """The first server is connected to etcd through the proxy."""
    async with fault_proxy(etcd.port) as proxy:
        away = ServerProcess(directory / "away", etcd_servers=proxy.endpoint)
        there = ServerProcess(directory / "there", etcd_servers=etcd.endpoint)
        try:
            await asyncio.to_thread(away.start)
            await asyncio.to_thread(there.start)
            yield away, there, proxy
        finally:
            away.stop()
            there.stop()


@pytest.mark.slow
@pytest.mark.parametrize(
    "writes", [WRITES, pytest.param(MANY_WRITES, marks=pytest.mark.exhaustive)], ids=["some", "many"]
)
@pytest.mark.parametrize("how", ["restarted", "restarted and cut off", "cut off"])
async def test_nobody_lists_again_after_a_replica_was_away(
    tmp_path: Path, own_etcd: EtcdProcess, how: str, writes: int
) -> None:
    informers = [Informer("team=red" if number % 2 else "") for number in range(20)]
    reference = Informer()
    async with (
        two_replicas(own_etcd, tmp_path) as (away, there, proxy),
        away.client() as to_away,
        there.client() as to_there,
    ):
        api = Api(to_there)
        await api.have(a_quota(name="first"))
        running = [asyncio.ensure_future(informer.run(to_away)) for informer in informers]
        running.append(asyncio.ensure_future(reference.run(to_there)))
        try:
            await until(lambda: all(informer.lists for informer in (*informers, reference)), seconds=SECONDS)
            await write_all(api, 20 * WRITERS)
            await caught_up(api, [reference, *informers])
            if how == "cut off":
                await proxy.refuse()
            else:
                await asyncio.to_thread(away.kill9)
            await write_all(api, writes)
            if how == "cut off":
                await proxy.listen()
            else:
                await asyncio.to_thread(away.start)
            if how == "restarted and cut off":
                proxy.cut()
                await proxy.refuse()
                await write_all(api, 20 * WRITERS)
                await proxy.listen()
            await caught_up(api, [reference, *informers])
        finally:
            for task in running:
                task.cancel()
            await asyncio.gather(*running, return_exceptions=True)
    for informer in (*informers, reference):
        assert (informer.faults, informer.lists) == ([], 1)
    assert len(reference.changes) > writes - 5 * WRITERS
    red = next(informer for informer in informers if informer.selector)
    selected(reference.changes, red.changes)
    for informer in informers:
        assert informer.changes == (red if informer.selector else reference).changes
