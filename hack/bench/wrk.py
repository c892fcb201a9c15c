"""Generates load with wrk, which keeps many connections busy with one thread.

wrk is a closed loop: a connection sends the next request when it has the response. Its percentiles are corrected for the
requests that a slow response delays: a response that took more than twice the mean also counts for them.
"""

import os
import subprocess
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from hack.bench import fixtures
from tests.harness.server import GROUP_PATH, ServerProcess

TOKEN = "bench-token"  # noqa: S105 -- for temporary servers on loopback
_SILENT_SECONDS = 30
"""A server that answers nothing in a run of this length counts as dead."""


class LoadError(Exception):
    """A request failed, or there was no response at all."""


@dataclass(frozen=True, slots=True)
class Load:
    """Results of a run in which every request succeeded."""

    requests: int
    seconds: float
    p50_ms: float
    p99_ms: float

    @property
    def per_second(self) -> float:
        return self.requests / self.seconds


def create(
    server: ServerProcess,
    *,
    run: str,
    connections: int,
    seconds: int,
    limit: int = 0,
    namespaces: tuple[str, ...] = (fixtures.NAMESPACE,),
) -> Load:
    """Create shoots named `run`-1-1 and so on for `seconds`, or until `limit` are created.

    A repeated run has another prefix, because unanswered creates may still succeed.
    """
    variables = {
        "BODY": fixtures.template(),
        "NAMESPACES": " ".join(namespaces),
        "LIMIT": str(limit),
    }

    def attempt(duration: int) -> Load:
        prefix = run if duration == seconds else f"{run}{duration}"
        return _run(server, "create.lua", connections, duration, variables | {"RUN": prefix})

    return _until_answered(attempt, seconds)


def get(server: ServerProcess, *, run: str, count: int, connections: int, seconds: int) -> Load:
    """Read the first `count` shoots that `create` has created with the same `run`."""
    variables = {"COUNT": str(count), "NAMESPACES": fixtures.NAMESPACE, "RUN": run}
    return _until_answered(
        lambda duration: _run(server, "get.lua", connections, duration, variables), seconds
    )


def _until_answered(attempt: Callable[[int], Load], seconds: int) -> Load:
    """Double the duration until a run gets a response. On a slow machine, the TLS handshakes outlast a short run."""
    while not (load := attempt(seconds)).requests:
        if seconds >= _SILENT_SECONDS:
            raise LoadError(f"no response within {seconds} s")
        seconds *= 2
    return load


def _run(
    server: ServerProcess,
    script: str,
    connections: int,
    seconds: int,
    variables: Mapping[str, str],
) -> Load:
    done = subprocess.run(
        [
            *("wrk", "--threads", "1", "--connections", str(connections)),
            *("--duration", f"{seconds}s", "--timeout", "20s"),
            *("--script", str(Path(__file__).with_name(script))),
            f"{server.url}{GROUP_PATH}",
        ],
        env=os.environ | variables | {"TOKEN": TOKEN},
        capture_output=True,
        text=True,
        timeout=seconds + 60,
        check=False,
    )
    if done.returncode:
        raise LoadError(f"{script}: {done.stderr.strip() or done.stdout.strip()}")
    line = next(line for line in done.stdout.splitlines() if line.startswith("RESULT "))
    requests, microseconds, refused, lost, p50, p99 = map(int, line.split()[1:])
    if refused or lost:
        # Error responses are faster, so the result would be meaningless.
        raise LoadError(
            f"{script}: of {requests} requests {refused} failed and {lost} got no response"
        )
    return Load(requests, microseconds / 1e6, p50 / 1e3, p99 / 1e3)
