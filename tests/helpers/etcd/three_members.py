"""Three etcd members that are connected through proxies, so that one can be partitioned from the others.

Members connect to the advertised addresses of their peers, which are those of the proxies. The `X-Server-From` header
tells a proxy which member opened a connection.
"""

import asyncio
import signal
import subprocess
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import requests

from tests.helpers.etcd.process import BINARIES
from tests.helpers.network.fault_proxy import FaultProxy, fault_proxy
from tests.helpers.network.ports import reserved_port

_START_SECONDS = 30.0


@dataclass(slots=True)
class Member:
    name: str
    directory: Path
    port: int
    peer_port: int
    proxy: FaultProxy
    process: subprocess.Popen[bytes] | None = None
    id: int = 0

    @property
    def endpoint(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    @property
    def alive(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def signal(self, number: signal.Signals) -> None:
        assert self.process is not None
        self.process.send_signal(number)

    def terminate(self) -> None:
        assert self.process is not None
        self.process.terminate()
        self.process.wait()

    def kill(self) -> None:
        if self.process is not None and self.process.poll() is None:
            self.process.kill()
            self.process.wait()

    def status(self) -> dict[str, str]:
        """Empty if the member does not answer."""
        try:
            with requests.Session() as session:
                session.trust_env = False
                url = f"{self.endpoint}/v3/maintenance/status"
                answer: dict[str, str] = session.post(url, json={}, timeout=1).json()
        except requests.RequestException, ValueError:
            return {}
        self.id = int(answer["header"]["member_id"])  # type: ignore[index]  # an object inside
        return answer


class Cluster:
    def __init__(self, members: list[Member], binary: str, arguments: Sequence[str]) -> None:
        self._binary = binary
        self._arguments = arguments
        self.members = members

    @property
    def endpoints(self) -> str:
        return ",".join(member.endpoint for member in self.members)

    def launch(self, member: Member) -> None:
        peers = ",".join(f"{peer.name}={peer.proxy.endpoint}" for peer in self.members)
        member.directory.mkdir(parents=True, exist_ok=True)
        with (member.directory / "log").open("ab") as log:
            member.process = subprocess.Popen(
                [
                    self._binary,
                    f"--name={member.name}",
                    f"--data-dir={member.directory / 'data'}",
                    f"--listen-client-urls={member.endpoint}",
                    f"--advertise-client-urls={member.endpoint}",
                    f"--listen-peer-urls=http://127.0.0.1:{member.peer_port}",
                    f"--initial-advertise-peer-urls={member.proxy.endpoint}",
                    f"--initial-cluster={peers}",
                    "--log-level=warn",
                    "--heartbeat-interval=100",
                    "--election-timeout=1000",
                    *self._arguments,
                ],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    async def leader(self, *, besides: Member | None = None) -> Member:
        """The leader on which all members that answer agree. `besides` is not asked."""
        until = time.monotonic() + _START_SECONDS
        while time.monotonic() < until:
            found = await asyncio.to_thread(self._leader, besides)
            if found is not None:
                return found
            await asyncio.sleep(0.1)
        raise AssertionError("the members have no leader")

    def _leader(self, besides: Member | None) -> Member | None:
        members = [m for m in self.members if m.alive and m is not besides]
        told = {int(m.status().get("leader", 0)) for m in members}
        if len(told) != 1:
            return None
        leader = told.pop()
        return next((m for m in members if m.id == leader), None)

    def isolate(self, member: Member) -> None:
        """Partition `member` from the others, in both directions. Clients can still reach it."""
        name = f"X-Server-From: {member.id:x}".lower().encode()

        def from_it(head: bytes) -> bool:
            return name in head.lower()

        for peer in self.members:
            peer.proxy.block((lambda _head: True) if peer is member else from_it)

    def heal(self) -> None:
        for peer in self.members:
            peer.proxy.block(lambda _head: False)

    def stop(self) -> None:
        for member in self.members:
            if member.alive:
                member.signal(signal.SIGCONT)
            member.kill()


@asynccontextmanager
async def three_members(
    directory: Path, seed: int, *, binary: str = "", arguments: Sequence[str] = ()
) -> AsyncIterator[Cluster]:
    async with AsyncExitStack() as ending:
        members = []
        for number in range(3):
            port = reserved_port(ending)
            peer_port = reserved_port(ending)
            proxy = await ending.enter_async_context(fault_proxy(peer_port, seed=seed))
            name = f"m{number}"
            members.append(Member(name, directory / name, port, peer_port, proxy))
        cluster = Cluster(members, binary or next(iter(BINARIES.values())), arguments)
        ending.callback(cluster.stop)
        for member in members:
            cluster.launch(member)
        await cluster.leader()
        yield cluster
