"""While DNS is silent, the servers follow a rolling restart of etcd."""

import asyncio
from contextlib import ExitStack
from pathlib import Path
from uuid import uuid4

import pytest

from tests.helpers.clients.api import Api
from tests.helpers.etcd.three_members import three_members
from tests.helpers.objects.builders import a_quota
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

WITH_FAKE_DNS = """
import os, runpy, socket, threading

def getaddrinfo(host, *more, resolve=socket.getaddrinfo, **options):
    if host.endswith(".invalid"):
        if os.path.exists(os.environ["SILENCE"]):
            threading.Event().wait()
        host = "127.0.0.1"
    return resolve(host, *more, **options)

socket.getaddrinfo = getaddrinfo
runpy.run_module("quotaapi", run_name="__main__")
"""
"""Runs quotaapi. Once the file in $SILENCE exists, the lookups of etcd's names never return."""


async def until_creates_succeed(server: ServerProcess) -> None:
    """Waits for a successful create, and for readiness. Both can fail while etcd elects a leader."""
    async with server.client() as session:

        async def creates() -> bool:
            return (await Api(session).create(a_quota(name=uuid4().hex))).status == 201

        await until(creates)
    await asyncio.to_thread(server.wait_ready)


@pytest.mark.slow
@pytest.mark.timeout(300)
async def test_each_etcd_member_can_restart_while_dns_is_silent(tmp_path: Path) -> None:
    silence = tmp_path / "silence"
    async with three_members(tmp_path, seed=1) as etcd:
        urls = ",".join(f"http://{member.name}.invalid:{member.port}" for member in etcd.members)
        program = ("-c", WITH_FAKE_DNS)
        servers = [
            ServerProcess(tmp_path / name, etcd_servers=urls, program=program, environment={"SILENCE": str(silence)})
            for name in ("one", "two")
        ]
        with ExitStack() as running:
            for server in servers:
                running.callback(server.kill9)
                await asyncio.to_thread(server.start)
            silence.touch()

            for member in etcd.members:
                await asyncio.to_thread(member.terminate)
                await asyncio.gather(*map(until_creates_succeed, servers))
                etcd.launch(member)
                await etcd.leader()
                await asyncio.gather(*map(until_creates_succeed, servers))

            for server in servers:
                assert await asyncio.to_thread(server.stop) == 0, "lookups that hang must not hold up the exit"
