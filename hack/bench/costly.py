"""The `--costly` benchmark, which measures the loads that the tenant limits don't restrain."""

import ssl
from collections.abc import Iterator
from contextlib import ExitStack, closing
from http.client import HTTPSConnection
from pathlib import Path

from hack.bench import workloads
from hack.bench.company import Company
from hack.bench.company_site import CompanySite
from hack.bench.members import API
from hack.bench.report import Table
from hack.bench.servers import BenchError, Server

_BUDGETS = 30
_DRY_RUNS = 10
_CONNECTIONS = 2000
_TIMEOUT_SECONDS = 30


def tables(checkout: Path, company: Company, rounds: int) -> Iterator[Table]:
    """Runs the benchmark on a stand-alone server. Raises BenchError if a request fails."""
    table = Table("costly requests", ["this checkout"])
    with ExitStack() as running:
        site = CompanySite("this checkout", checkout, company, running)
        for _ in range(rounds):
            # An old server would reuse the memory of the previous round's connections.
            site.restart()
            for row, value in (_connections(site.server) | _child_quota(site)).items():
                table.add(row, site.name, value)
    yield table


def _connections(server: Server) -> dict[str, float]:
    """Opens connections with a client certificate, as kube-apiserver does, and sends one request on each."""
    context = ssl.create_default_context(cafile=server.directory / "ca.crt")
    context.load_cert_chain(server.directory / "admin.crt", server.directory / "admin.key")
    address = server.url.removeprefix("https://")
    cpu_before = server.cpu_seconds()
    memory_before = server.resident_mb()
    with ExitStack() as idle:
        for _ in range(_CONNECTIONS):
            connection = HTTPSConnection(address, context=context, timeout=_TIMEOUT_SECONDS)
            idle.enter_context(closing(connection)).request("GET", "/version")
            with connection.getresponse() as response:
                if response.status != 200:
                    raise BenchError(f"GET /version: {response.status} {response.read()!r}")
                response.read()
        return {
            "a request on a new connection: CPU time, µs": (server.cpu_seconds() - cpu_before) / _CONNECTIONS * 1e6,
            "an idle connection: memory, KB": (server.resident_mb() - memory_before) / _CONNECTIONS * 1e3,
        }


def _child_quota(site: CompanySite) -> dict[str, float]:
    """Repeats the dry run of a child quota that gives each of the company's namespaces its own budgets."""
    spec = {
        "parentRef": {"namespace": "platform", "name": "company"},
        "scope": "project",
        "namespaceSelector": {},
        "metrics": {},
        "budget": {"metrics": {f"example.com/m{number}": "1" for number in range(_BUDGETS)}},
    }
    quota = workloads.manifest("Quota", "costly", spec=spec)
    before = site.server.cpu_seconds()
    for _ in range(_DRY_RUNS):
        site.request("POST", f"{API}/namespaces/departments/quotas?dryRun=All", quota)
    seconds = site.server.cpu_seconds() - before
    return {f"the dry run of a child quota with {_BUDGETS} budgets: CPU time, ms": seconds / _DRY_RUNS * 1e3}
