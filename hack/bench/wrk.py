"""Generates load with wrk, which leaves most of the CPU to the servers.

Each connection sends its next request as soon as it has the response to the previous one.
"""

import json  # noqa: TID251 -- a comparison must not depend on this checkout's codec
import os
import subprocess
import uuid
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from hack.bench.servers import TOKEN, BenchError, Server
from hack.bench.workloads import Workload

_SCRIPT = Path(__file__).with_name("load.lua")
_WARM_UP_SECONDS = 1
_TIMEOUT_SECONDS = 30


@dataclass(frozen=True, slots=True)
class Load:
    """The result of one run of wrk. `per_second` excludes the warm-up and failed requests."""

    per_second: float
    median_ms: float
    failed: int


def create(server: Server, workload: Workload, *, connections: int, seconds: int, collections: int = 1) -> Load:
    """Creates objects with unique names for `seconds` seconds.

    If the workload's path contains the placeholder NUMBER, it is replaced in turn with each number below
    `collections`.
    """
    variables = {"PREFIX": f"{uuid.uuid4().hex[:6]}-", "BODY": json.dumps(workload.build("NAME"))}
    variables["COUNT"] = str(collections)
    return _run(server.url + workload.collection, connections, seconds, variables)


def get(server: Server, prefix: str, count: int, *, connections: int, seconds: int) -> Load:
    """Sends GET requests for Shoots, for `seconds` seconds.

    The Shoots' names consist of `prefix` and a number below `count`.
    """
    variables = {"PREFIX": prefix, "COUNT": str(count)}
    return _run(server.url + server.shoots.collection, connections, seconds, variables)


def _run(url: str, connections: int, seconds: int, variables: Mapping[str, str]) -> Load:
    done = subprocess.run(
        [
            *("wrk", "--threads", "1", "--connections", str(connections)),
            *("--duration", f"{_WARM_UP_SECONDS + seconds}s"),
            *("--timeout", f"{_TIMEOUT_SECONDS}s"),
            *("--header", f"Authorization: Bearer {TOKEN}"),
            *("--header", "Content-Type: application/json"),
            *("--script", str(_SCRIPT), url),
        ],
        env={"PATH": os.environ["PATH"], "WARM_UP": str(_WARM_UP_SECONDS), **variables},
        capture_output=True,
        text=True,
        timeout=seconds + _TIMEOUT_SECONDS,
        check=False,
    )
    _, found, result = done.stdout.partition("RESULT ")
    if not found:
        raise BenchError(f"wrk failed: {done.stderr or done.stdout}")
    measured, answered, refused, lost, duration_us, median_us = map(int, result.split())
    if answered == refused:
        raise BenchError(f"no request to {url} succeeded within {seconds} s; {refused} failed")
    succeeded = measured * (answered - refused) / answered
    return Load(succeeded / (duration_us / 1e6 - _WARM_UP_SECONDS), median_us / 1e3, refused + lost)
