"""The `--tabs` benchmark, which measures what it costs when team leads leave their start pages open.

An open page fetches itself again every 30 seconds, so a round loads each page once. The departments' quotas have
refused a workload in every tenth namespace. Each lead's team is affected, but in another namespace than the open one.
"""

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

from hack.bench import workloads
from hack.bench.browser import Browser, browsing
from hack.bench.cluster import wait
from hack.bench.company import Company, TeamNamespace
from hack.bench.company_site import CompanySite
from hack.bench.members import API
from hack.bench.registered_cluster import Person
from hack.bench.report import Table
from hack.bench.servers import BenchError

_LEAD = Person("team lead")
"""One user leads all the teams, so that a single web UI serves all tabs."""

_GPU = "requests.nvidia.com/gpu"
_REFUSED = "too-large"


def tables(checkout: Path, other: Path | None, company: Company, tabs: int, rounds: int) -> Iterator[Table]:
    """Measures this checkout, taking turns with the `other` one. Raises BenchError."""
    checkouts = {"this checkout": checkout} | ({"other checkout": other} if other else {})
    refused = list(company.team_namespaces())[::10]
    homes = _homes(company, refused, tabs)

    def install(name: str, running: ExitStack) -> tuple[CompanySite, Browser]:
        site = CompanySite(name, checkouts[name], company, running)
        _refuse(site, refused)
        cluster = site.join_cluster()
        for home in homes:
            cluster.appoint_lead(_LEAD, home)
        browser = running.enter_context(browsing([*site.command("quotaapi"), "ui", *site.connection_flags(_LEAD)]))
        _refresh(site, browser, homes)
        return site, browser

    table = Table(f"refreshing {tabs} tabs once", list(checkouts))
    with ExitStack() as ours, ExitStack() as theirs, ThreadPoolExecutor() as threads:
        installations = list(threads.map(install, checkouts, (ours, theirs)))
        for _ in range(rounds):
            for site, browser in installations:
                for row, value in _refresh(site, browser, homes).items():
                    table.add(row, site.name, value)
    yield table


def _homes(company: Company, refused: Sequence[TeamNamespace], tabs: int) -> list[TeamNamespace]:
    """Returns a namespace without refusals for each of the first teams that were refused."""
    teams = {workspace.team for workspace in refused}
    homes = {home.team: home for home in company.team_namespaces() if home.team in teams and home not in refused}
    if len(homes) < tabs:
        raise BenchError(f"this company only has teams for {len(homes)} tabs: raise --namespaces and --quotas")
    return list(homes.values())[:tabs]


def _refuse(site: CompanySite, refused: Sequence[TeamNamespace]) -> None:
    for department in {workspace.department for workspace in refused}:
        site.request("PATCH", f"{API}/namespaces/departments/quotas/{department}", {"spec": {"metrics": {_GPU: "2"}}})
    claim = workloads.manifest("QuotaClaim", _REFUSED, spec={"metrics": {_GPU: "4"}})
    for workspace in refused:
        with suppress(BenchError):
            site.request("POST", workloads.claims_in(workspace.namespace), claim)
    report = f"{API}/refusals?limit={len(refused)}"
    wait("all refusals are stored", lambda: len(site.request("GET", report)["items"]) == len(refused))


def _refresh(site: CompanySite, browser: Browser, homes: Sequence[TeamNamespace]) -> dict[str, float]:
    """Loads each start page, and returns the figures for the table. They leave out kube-apiserver."""
    processes = {"server": site.server, "etcd": site.etcd, "web UI": browser.web_ui}
    before = {name: process.cpu_seconds() for name, process in processes.items()}
    pages = [browser.load(f"/?namespace={home.namespace}") for home in homes]
    seconds = {name: process.cpu_seconds() - before[name] for name, process in processes.items()}
    seconds["total"] = sum(seconds.values())
    figures = {f"{name}: CPU time, ms": spent * 1e3 for name, spent in seconds.items()}
    return figures | {"tabs that show the refusal": sum(_REFUSED in page for page in pages)}
