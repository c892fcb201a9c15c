"""What expensive requests cost another client's creates: python -m hack.bench.bystander [LOAD ...]"""

import multiprocessing
import os
import sys
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Executor, ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import Final
from urllib.parse import quote
from uuid import uuid4

from apis.meta.encoding.codec import encode
from hack.bench import fixtures
from hack.bench.http_client import Address, Connection, head
from hack.bench.installation import Installation, installation
from hack.bench.open_loop import percentile
from hack.bench.timed_loop import VARIABLE
from tests.builders import MACHINES, a_binding, a_profile, a_quota, a_shoot
from tests.harness.api import Api

_PROGRAM: Final = ("-m", "hack.bench.timed_loop")
_LARGE: Final = "large"
"""The name of the large shoots' namespace, profile and quota."""
_SHOOTS: Final = 100
_WATCHES: Final = 300
_LONG_SELECTOR: Final = quote("".join(f"!k{number}," for number in range(5_500)))
"""60 KB, escaped as client-go does it."""
_ROUNDS: Final = 2
_QUIET_SECONDS: Final = 4.0
_PAUSE_SECONDS: Final = 0.005


async def _prepare(api: Api) -> None:
    quota = a_quota(name=_LARGE, metrics=fixtures.PLENTY)
    await api.have(a_profile(name=_LARGE), quota, a_binding(namespace=_LARGE, quotas=[_LARGE]))
    for number in range(_SHOOTS):
        shoot = a_shoot(name=f"large-{number}", namespace=_LARGE)
        shoot["spec"]["cloud"]["profile"] = _LARGE
        shoot["spec"]["preserved"] = [{"number": each} for each in range(30_000)]  # nearly 512 KiB
        await api.have(shoot)


def deletecollection(address: Address, _round: int) -> None:
    with Connection(address) as connection:
        connection.exchange(head("DELETE", f"namespaces/{_LARGE}/shoots?dryRun=All")).expect(200)


def repricing(address: Address, round_number: int) -> None:
    """Returns when the last shoot is written."""
    machines = {"small": {**MACHINES["small"], "cpu": str(100 + round_number)}}
    watch = (
        f"namespaces/{_LARGE}/shoots?watch=1&fieldSelector=metadata.name=large-{_SHOOTS - 1}"
        "&sendInitialEvents=false&resourceVersionMatch=NotOlderThan"
    )
    with Connection(address) as watcher, Connection(address) as connection:
        watcher.send(head("GET", watch))
        watcher.receive()  # the headers
        profile = encode(a_profile(name=_LARGE, machines=machines))
        connection.patch(f"cloudprofiles/{_LARGE}", profile).expect(200)
        watcher.receive()


def watches(address: Address, _round: int) -> None:
    """Clients connect at once, with the same selector. More than half get 429."""
    _connect_and_watch(address, [_long_watch("never")] * _WATCHES)


def different_watches(address: Address, _round: int) -> None:
    """Each client has its own selector."""
    _connect_and_watch(address, [_long_watch(f"never{each}") for each in range(_WATCHES)])


def connected_watches(address: Address, _round: int) -> None:
    """The clients are connected already, so all requests arrive together."""
    with ExitStack() as stack:
        connections = [stack.enter_context(Connection(address)) for _ in range(_WATCHES)]
        for connection in connections:
            connection.send(_long_watch("never"))
        for connection in connections:
            connection.receive()


def _long_watch(label: str) -> bytes:
    path = f"namespaces/{fixtures.NAMESPACE}/shoots?watch=1&labelSelector={_LONG_SELECTOR}{label}"
    return head("GET", path)


def _connect_and_watch(address: Address, requests: Sequence[bytes]) -> None:
    def watch(request: bytes) -> None:
        connection = stack.enter_context(Connection(address))
        connection.send(request)
        connection.receive()

    with ExitStack() as stack, ThreadPoolExecutor(_WATCHES) as threads:
        list(threads.map(watch, requests))


_LOADS: Final = {
    load.__name__: load
    for load in (deletecollection, repricing, watches, different_watches, connected_watches)
}


def _create_until(made: Installation, done: Callable[[], bool]) -> list[float]:
    """The latency of each create, in ms."""
    path, found = f"namespaces/{fixtures.NAMESPACE}/shoots", []
    with Connection(Address.of(made.server)) as connection:
        while not done():
            body = encode(fixtures.shoot(f"s{uuid4().hex}"))
            found.append(connection.post(path, body).expect(201).last * 1e3)
            time.sleep(_PAUSE_SECONDS)
    return found


def _measure(made: Installation, process: Executor, name: str, iterations: Path) -> str:
    quiet: list[float] = []
    beside: list[float] = []
    longest = 0.0
    for number in range(_ROUNDS):
        made.settle()
        quiet += _create_until(made, process.submit(time.sleep, _QUIET_SECONDS).done)
        iterations.write_text("")
        load = process.submit(_LOADS[name], Address.of(made.server), number)
        beside += _create_until(made, load.done)
        load.result()
        longest = max([longest, *map(float, iterations.read_text().split())])
    before, after = percentile(quiet, 0.99), percentile(beside, 0.99)
    return (
        f"{name}: p99 of {len(beside)} creates {after:.1f} ms, {after / before:.1f} times the quiet "
        f"{before:.1f} ms; the loop's longest iteration took {longest:.0f} ms of CPU time"
    )


def main(names: Sequence[str]) -> None:
    with (
        NamedTemporaryFile() as iterations,
        installation(program=_PROGRAM, environment={VARIABLE: iterations.name}) as made,
        ProcessPoolExecutor(1, mp_context=multiprocessing.get_context("spawn")) as process,
    ):
        process.submit(os.nice, 10).result()  # the other clients would have their own machines
        made.prepare()
        made.with_api(_prepare)
        for name in names or _LOADS:
            print(_measure(made, process, name, Path(iterations.name)), flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
