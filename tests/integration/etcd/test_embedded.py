"""The embedded etcd: a real child process, and a real server process that is killed."""

import asyncio
import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from apis.meta.storage.transaction import Unavailable
from storage.etcd.client import Client
from storage.etcd.embedded import MAX_TXN_OPERATIONS, EmbeddedEtcd, running_endpoint
from storage.etcd.releases import EmbeddedEtcdError
from storage.etcd.txn_merging import TxnLimits
from tests.helpers.etcd.stacks import etcd_stack
from tests.helpers.etcd.transactions import ENVIRONMENT, ENVIRONMENTS, create, embedded
from tests.helpers.facts import mentions
from tests.helpers.network.ports import reserved_port
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration


def is_running(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    return True


@pytest.mark.parametrize("environment", ENVIRONMENTS.values(), ids=ENVIRONMENTS)
async def test_it_serves_and_keeps_its_data_over_a_restart(tmp_path: Path, environment: dict[str, str]) -> None:
    for expected in (0, 1):
        async with embedded(tmp_path, environment) as etcd, etcd_stack(etcd.endpoint) as stack:
            page = await stack.store.range("a")
            assert len(page.records) == expected
            if not expected:
                await stack.commits.commit(create("a"))


@pytest.mark.parametrize("variable", ["HTTPS_PROXY", "https_proxy"])
@pytest.mark.parametrize("environment", ENVIRONMENTS.values(), ids=ENVIRONMENTS)
async def test_it_ignores_a_proxy(tmp_path: Path, environment: dict[str, str], variable: str) -> None:
    proxy = {variable: f"http://127.0.0.1:{reserved_port()}", "NO_PROXY": "localhost,127.0.0.1"}
    async with embedded(tmp_path, environment | proxy) as etcd, etcd_stack(etcd.endpoint) as stack:
        await stack.commits.commit(create("a"))


async def test_its_directory_may_have_a_longer_path_than_a_socket(tmp_path: Path) -> None:
    deep = tmp_path / ("a" * 60) / ("b" * 60)
    async with embedded(deep, ENVIRONMENT) as etcd, etcd_stack(etcd.endpoint) as stack:
        await stack.store.current_revision()


@pytest.mark.parametrize("environment", ENVIRONMENTS.values(), ids=ENVIRONMENTS)
async def test_a_data_directory_keeps_the_release_that_made_it(tmp_path: Path, environment: dict[str, str]) -> None:
    free_choice = {"PATH": os.environ["PATH"]}
    releases = []
    for variables in (environment, free_choice):
        async with embedded(tmp_path, variables) as etcd:
            client = Client([etcd.endpoint])
            status = await client.read("/maintenance/status", b"{}")
            await client.close()
            releases.append(status["version"].rpartition(".")[0])
    assert releases[0] == releases[1]


async def test_it_accepts_a_thousand_operations(tmp_path: Path) -> None:
    limits = TxnLimits(operations=MAX_TXN_OPERATIONS)
    async with embedded(tmp_path, ENVIRONMENT) as etcd, etcd_stack(etcd.endpoint, limits=limits) as stack:
        assert stack.commits.max_operations == 997
        committed = await stack.commits.commit(create(*[f"k{n}" for n in range(997)]))
        assert committed.records["k996"].position == 996


async def test_a_crashed_child_is_restarted_on_the_same_endpoint(tmp_path: Path) -> None:
    async with embedded(tmp_path, ENVIRONMENT) as etcd, etcd_stack(etcd.endpoint) as stack:
        committed = await stack.commits.commit(create("a"))
        pid = etcd.pid
        assert pid is not None
        os.kill(pid, signal.SIGKILL)
        found = None
        async with asyncio.timeout(20):
            while found is None:
                await asyncio.sleep(0.02)
                with contextlib.suppress(Unavailable):
                    _, found = await stack.store.read(["a"])
        assert etcd.pid not in (pid, None)
        assert found["a"].record == committed.records["a"]


async def test_stopping_ends_the_child_and_may_be_repeated(tmp_path: Path) -> None:
    etcd = EmbeddedEtcd(tmp_path, environment=ENVIRONMENT)
    await etcd.start()
    pid = etcd.pid
    assert pid is not None
    await etcd.stop()
    await etcd.stop()
    assert not is_running(pid)
    assert etcd.pid is None


async def test_a_child_that_ignores_sigterm_is_killed(tmp_path: Path) -> None:
    etcd = EmbeddedEtcd(tmp_path, environment=ENVIRONMENT, stop_seconds=0.1)
    await etcd.start()
    pid = etcd.pid
    assert pid is not None
    os.kill(pid, signal.SIGSTOP)
    await etcd.stop()
    assert not is_running(pid)


async def test_a_second_server_on_the_same_directory_is_refused(tmp_path: Path) -> None:
    async with embedded(tmp_path, ENVIRONMENT) as etcd, etcd_stack(etcd.endpoint) as stack:
        with pytest.raises(EmbeddedEtcdError, match="another server"):
            await EmbeddedEtcd(tmp_path, environment=ENVIRONMENT).start()
        assert (await stack.commits.commit(create("a"))).records


STACK_TRACE = "goroutine 1 [running]:\n" + "main.main()\n\tmain.go:32 +0x37\n" * 10


@pytest.mark.parametrize(
    ("log", "reason"),
    [
        ("no luck today", "no luck today"),
        (f"panic: no luck today\n{STACK_TRACE}", "no luck today"),
        (
            f'{{"error":"no space left on device"}}\npanic: failed to create WAL\n{STACK_TRACE}',
            "no space left on device",
        ),
    ],
    ids=["an error", "a panic", "a full disk"],
)
async def test_an_etcd_that_cannot_start_says_why(tmp_path: Path, log: str, reason: str) -> None:
    broken = tmp_path / "etcd"
    broken.write_text(f"#!/bin/sh\necho etcd Version: 3.5.9\necho '{log}'\n")
    broken.chmod(0o755)
    etcd = EmbeddedEtcd(tmp_path / "data", environment={"QUOTAAPI_ETCD": str(broken)})
    with pytest.raises(EmbeddedEtcdError, match=reason) as raised:
        await etcd.start()
    assert str(etcd.log_path) in str(raised.value)
    assert "main.go" not in str(raised.value)
    assert etcd.pid is None


async def test_settings_for_another_etcd_in_the_environment_are_ignored(tmp_path: Path) -> None:
    environment = ENVIRONMENT | {"ETCD_LISTEN_CLIENT_URLS": "http://192.0.2.1:1"}
    async with embedded(tmp_path, environment) as etcd, etcd_stack(etcd.endpoint) as stack:
        await stack.store.current_revision()


SERVER = """
import asyncio, sys, uvloop
from pathlib import Path
from storage.etcd.embedded import EmbeddedEtcd

LOOPS = {"asyncio": asyncio.run, "uvloop": uvloop.run}

async def main():
    etcd = EmbeddedEtcd(Path(sys.argv[1]))
    await etcd.start()
    print(etcd.pid, flush=True)
    await etcd.run()

LOOPS[sys.argv[2]](main())
"""


def a_server(
    directory: Path, loop: str = "uvloop", environment: dict[str, str] = ENVIRONMENT
) -> tuple[subprocess.Popen[bytes], int]:
    server = subprocess.Popen(
        [sys.executable, "-c", SERVER, str(directory), loop], stdout=subprocess.PIPE, env=environment
    )
    assert server.stdout is not None
    return server, int(server.stdout.readline())


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux ends a child with its parent")
@pytest.mark.parametrize("loop", ["asyncio", "uvloop"])
def test_etcd_ends_when_its_server_is_killed(tmp_path: Path, loop: str) -> None:
    server, _ = a_server(tmp_path, loop)
    assert running_endpoint(tmp_path)
    with server:
        server.kill()
    wait_until(lambda: not running_endpoint(tmp_path))


async def test_after_a_kill_the_next_server_starts_on_the_same_data_at_once(tmp_path: Path) -> None:
    server, _ = a_server(tmp_path)
    with server:
        server.kill()
    async with embedded(tmp_path, ENVIRONMENT) as etcd, etcd_stack(etcd.endpoint) as stack:
        await stack.store.current_revision()


async def test_an_orphaned_etcd_on_the_same_data_is_ended(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    # A wrapper that forks frees etcd from its parent, as on systems other than Linux.
    wrapper = tmp_path / "wrapper"
    data = tmp_path / "data"
    wrapper.write_text(f'#!/bin/sh\n"{ENVIRONMENT["QUOTAAPI_ETCD"]}" "$@"\nexit\n')
    wrapper.chmod(0o755)
    server, _ = a_server(data, environment=ENVIRONMENT | {"QUOTAAPI_ETCD": str(wrapper)})
    with server:
        server.kill()

    async with embedded(data, ENVIRONMENT) as etcd, etcd_stack(etcd.endpoint) as stack:
        await stack.store.current_revision()
    assert any(mentions(message, "killed", data) for message in caplog.messages)


async def test_another_process_with_the_recorded_id_is_not_ended(tmp_path: Path) -> None:
    (tmp_path / "lock").touch()
    bystander = subprocess.Popen(  # noqa: ASYNC220  # returns at once
        [sys.executable, "-c", "input()"], stdin=subprocess.PIPE, start_new_session=True
    )
    (tmp_path / "etcd.pid").write_text(str(bystander.pid))
    try:
        async with embedded(tmp_path, ENVIRONMENT):
            assert bystander.poll() is None
    finally:
        bystander.kill()
        bystander.communicate()
