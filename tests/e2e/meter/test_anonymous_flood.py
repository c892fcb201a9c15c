"""While a client without credentials floods both meters, they stay ready and admit pods.

Run with `-s` to see the measurements.
"""

import asyncio
import ssl
import time
from collections import Counter
from collections.abc import Iterable
from contextlib import ExitStack
from itertools import chain

import pytest

from tests.helpers.clients.api import Api
from tests.helpers.kubernetes.floods import create_pods
from tests.helpers.kubernetes.metering import Metering
from tests.helpers.meter.process import MeterProcess
from tests.helpers.server.chart import rendered

pytestmark = [pytest.mark.e2e, pytest.mark.exhaustive, pytest.mark.flood, pytest.mark.timeout(600)]

CONNECTIONS = 400
SECONDS = 20


Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def get(connection: Connection, path: str) -> int:
    """Sends a request and returns the status code. An HTTP library would need more CPU time than the meter does."""
    reader, writer = connection
    writer.write(f"GET {path} HTTP/1.1\r\nHost: meter\r\n\r\n".encode())
    head = (await reader.readuntil(b"\r\n\r\n")).split()
    await reader.readexactly(int(head[head.index(b"Content-Length:") + 1]))
    return int(head[1])


async def connect(meter: MeterProcess, closing: ExitStack) -> list[Connection]:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname = False
    tls.verify_mode = ssl.CERT_NONE
    connections = []
    for _ in range(CONNECTIONS):
        reader, writer = await asyncio.open_connection("127.0.0.1", meter.port, ssl=tls)
        closing.callback(writer.transport.abort)
        await get((reader, writer), "/livez")  # The meter closes a connection that sends no request.
        connections.append((reader, writer))
    return connections


async def flood(connections: Iterable[Connection], path: str) -> Counter[int]:
    """Keeps all connections busy for SECONDS, and returns how often they got each status code."""
    statuses = Counter[int]()
    end = time.monotonic() + SECONDS

    async def keep_asking(connection: Connection) -> None:
        while time.monotonic() < end:
            status = await get(connection, path)
            statuses[status] += 1

    await asyncio.gather(*map(keep_asking, connections))
    return statuses


async def probe(meter: MeterProcess, delay: float, timeout_seconds: float) -> bool:
    await asyncio.sleep(delay)
    try:
        return await asyncio.wait_for(asyncio.to_thread(meter.is_ready), timeout_seconds)
    except TimeoutError:
        return False


@pytest.mark.parametrize("path", ["/metrics", "/readyz"])
async def test_a_flood_leaves_the_meters_ready_and_gets_no_pod_refused(metering: Metering, api: Api, path: str) -> None:
    (container,) = rendered({})["Deployment", "quotaapi-meter"]["spec"]["template"]["spec"]["containers"]
    settings = container["readinessProbe"]
    delays = range(0, SECONDS, settings["periodSeconds"])
    team = metering.team({"pods": "1k"})
    meters = metering.start(replicas=2)
    metering.enforce(team.meter())

    with ExitStack() as closing:
        connections = await asyncio.gather(*(connect(meter, closing) for meter in meters))
        statuses, pods, probes = await asyncio.gather(
            flood(chain(*connections), path),
            create_pods(api, team.namespaces[0], SECONDS),
            asyncio.gather(*(probe(meter, delay, settings["timeoutSeconds"]) for meter in meters for delay in delays)),
        )

    refused = [answer for answer, _ in pods if answer.status != 201]
    print(  # noqa: T201 -- the measurements
        f"\n{path}: {dict(statuses)}; {len(refused)} of {len(pods)} pods refused, "
        f"slowest {max(took for _, took in pods):.1f} s; {probes.count(False)} of {len(probes)} probes failed"
    )
    assert not refused
    assert all(probes)
    assert statuses.keys() == {200}
    await team.until_used(api, {"pods": str(len(pods))})
