"""Measures a claim's latency and a server's memory while twenty people read the company's bill at once."""

import asyncio
import secrets
import time
from collections.abc import Iterator, Sequence
from itertools import islice, takewhile
from statistics import median

import aiohttp

from hack.bench import clients, workloads
from hack.bench.company import POD
from hack.bench.company_cluster import TEAM_MEMBER
from hack.bench.report import Table
from hack.bench.site import Site
from hack.bench.workloads import API_VERSION, Write

_BILLS = 20
_IDLE_CLAIMS = 100
_SAMPLE_SECONDS = 0.05


def table(sites: Sequence[Site], period: str, rounds: int) -> Table:
    """Measures one site at a time, each with a new server. `period` has the bill's parameters `from` and `to`."""
    results = Table(f"{_BILLS} company bills at once", [site.name for site in sites])
    for _ in range(rounds):
        for site in sites:
            site.restart()
            for row, value in asyncio.run(_measure(site, period)).items():
                results.add(row, site.name, value)
    return results


async def _measure(site: Site, period: str) -> dict[str, float]:
    server = site.server
    idle = await clients.latencies_ms(server, islice(_claims(), _IDLE_CLAIMS))
    memory = [server.resident_mb()]
    start = time.perf_counter()
    async with clients.session_for(site.front) as session, asyncio.TaskGroup() as tasks:
        bills = asyncio.gather(*(_is_served(session, period, f"finance-{number}") for number in range(_BILLS)))
        claims = takewhile(lambda _claim: not bills.done(), _claims())
        latencies = tasks.create_task(clients.latencies_ms(server, claims))
        while not bills.done():
            memory.append(server.resident_mb())
            await asyncio.sleep(_SAMPLE_SECONDS)
    busy = latencies.result() or idle  # A tiny company's bills can end before the first claim begins.
    return {
        "a claim's median latency before, ms": median(idle),
        "a claim's median latency meanwhile, ms": median(busy),
        "a claim's highest latency meanwhile, ms": max(busy),
        "claims meanwhile": len(latencies.result()),
        "until the last bill, s": time.perf_counter() - start,
        "failed bills": bills.result().count(False),
        "server: RSS before, MB": memory[0],
        "server: additional RSS, MB": max(memory) - memory[0],
    }


async def _is_served(session: aiohttp.ClientSession, period: str, user: str) -> bool:
    headers = {"Impersonate-User": user, "Impersonate-Group": "system:masters"}
    try:
        async with session.get(f"/apis/{API_VERSION}/bills?{period}&limit=20000", headers=headers) as response:
            return response.ok and TEAM_MEMBER.home.encode() in await response.read()
    except aiohttp.ClientError:
        return False


def _claims() -> Iterator[Write]:
    while True:
        claim = workloads.manifest("QuotaClaim", f"job-{secrets.token_hex(6)}", spec={"metrics": POD})
        yield Write(workloads.claims_in(TEAM_MEMBER.home), claim)
