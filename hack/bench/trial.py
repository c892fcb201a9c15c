"""The `--trial` benchmark, which measures the daily work of a sponsor and a member in a trial program."""

import asyncio
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from hack.bench import clients, past_days, servers, workloads
from hack.bench.members import API
from hack.bench.registered_cluster import ADMINISTRATOR, Person, RegisteredCluster
from hack.bench.report import Table, say
from hack.bench.servers import BenchError
from hack.bench.site import Site
from hack.bench.trial_program import (
    ACCOUNT,
    FIRST_PROJECT,
    PROFILE_PATH,
    SERVER_FLAGS,
    SHARE,
    SPONSOR,
    TOTAL,
    TrialProgram,
)
from hack.bench.views import Views
from hack.bench.workloads import Write

_BACKGROUND_SECONDS = 100
"""Long enough for two of the server's surveys of the Shoots."""

_MEMBER = Person("member", FIRST_PROJECT)
_PROJECT_REPORT = f"{API}/namespaces/{FIRST_PROJECT}/usagereports?groupBy=object"
_ONE_PROJECT = (
    f"/namespaces/{FIRST_PROJECT}",
    f"/clusters/{FIRST_PROJECT}/cluster-0",
    f"/bill?namespace={FIRST_PROJECT}",
    *(f"{command} -n {FIRST_PROJECT}" for command in ("show", "expiring", "report")),
    f"GET {_PROJECT_REPORT}",
)
_VIEWS = {
    ADMINISTRATOR: (
        *("/", "/search?q=cluster-7", f"/quotas/{TOTAL}", f"/quotas/{SHARE}", f"/bill?quota={TOTAL}"),
        *(f"/quotas/{SHARE}/bind", f"/namespaces/{FIRST_PROJECT}/end-access?account={ACCOUNT}"),
        *("requests -n garden-1", "show -A", "expiring -A", f"show {SHARE}", "report -A -o focus"),
        *(f"report --quota {TOTAL} --by {grouping}" for grouping in ("cluster", "item", "workload")),
        *(f"GET {API}/bills?quota={TOTAL}&groupBy=item{limit}" for limit in ("", "&limit=20000")),
        *(f"/bill?quota={TOTAL}&by=item", "/bill?export=focus"),
        *_ONE_PROJECT,
    ),
    _MEMBER: (f"/?namespace={FIRST_PROJECT}", f"show -n {FIRST_PROJECT}"),
}
"""`requests` finds nothing, so it shows how much of each command is the plugin's start."""

_BILLS_AT_ONCE = {
    user: f"{API}/bills?quota={TOTAL}&groupBy={grouping}&limit=20000"
    for user, grouping in {"finance": "item", "sponsor": "workload", "approver": "cluster"}.items()
}
_CREATING_CLIENTS = 8
_SECONDS_BETWEEN_REPORTS = 1


def tables(
    checkout: Path, other: Path | None, sizes: Sequence[int], rounds: int, *, only: Sequence[str]
) -> Iterator[Table]:
    """Measures a program of each size. With `only`, it measures just those of the administrator's views.

    All checkouts get a copy of the same data, which the other checkout creates because it is usually older.
    They run concurrently, because only their CPU time is compared.
    """
    checkouts = {"this checkout": checkout} | ({"other checkout": other} if other else {})
    for program in map(TrialProgram, sizes):
        with program.stored(other or checkout) as data, ExitStack() as running:
            named = {f"{name}, {program.projects:,} projects": path for name, path in checkouts.items()}
            yield from _measure(install(program, data, named, running), rounds, only)


def install(program: TrialProgram, data: Path, checkouts: Mapping[str, Path], running: ExitStack) -> list[Site]:
    """Starts each checkout behind a kube-apiserver, with a copy of the program's `data`."""

    def start(name: str, stack: ExitStack) -> Site:
        site = Site(name, checkouts[name], stack, program.manifests(), data, program.environment, SERVER_FLAGS)
        site.join(RegisteredCluster).bind(_MEMBER, "quotaapi:view", _MEMBER.home)
        return site

    with ThreadPoolExecutor() as threads:
        return list(threads.map(start, checkouts, [running.enter_context(ExitStack()) for _ in checkouts]))


def _measure(sites: Sequence[Site], rounds: int, only: Sequence[str]) -> Iterator[Table]:
    names = [site.name for site in sites]
    memory = Table("a server's RSS, MB", names)
    for site in sites:
        memory.add("after its start", site.name, site.server.resident_mb())
    # The views come last, because `verify` would object to how they touch the history.
    if not only:
        yield _table("background work, ms", sites, _background)
        yield _table("CPU time, ms", sites, _operations)
    views = Views(sites, rounds)
    for person, wanted in ({ADMINISTRATOR: only} if only else _VIEWS).items():
        views.measure(person, wanted)
    yield from views.tables()
    for site in sites:
        memory.add("at its peak", site.name, site.server.peak_resident_mb())
    if not only:
        yield _at_bad_times(sites, memory)
    yield memory


def _at_bad_times(sites: Sequence[Site], memory: Table) -> Table:
    """Measures a project's report under load and after a start, and adds the peak under that load to `memory`."""
    table = Table("a project's report, ms", [site.name for site in sites])
    row = "the slowest during three large bills and a burst"
    for site in sites:
        try:
            table.add(row, site.name, asyncio.run(_under_load(site)))
        except* (BenchError, TimeoutError) as errors:
            say(f"{site.name}: {row} FAILED: {errors.exceptions[0]}")
            table.add(f"{row} FAILED", site.name, 0)
        memory.add("… including three large bills during a burst", site.name, site.server.peak_resident_mb())
        seconds = site.cpu_seconds_after_start(_PROJECT_REPORT)
        table.add("the first after the leader's start: CPU time", site.name, seconds * 1e3)
        site.wait_quiet()
    return table


async def _under_load(site: Site) -> float:
    """Reads three large bills while clients create and delete Shoots. Returns a project's slowest report, in ms."""
    bills = asyncio.ensure_future(clients.read_pages(site.front, _BILLS_AT_ONCE))
    latencies = []

    def writes(client: int) -> Iterator[Write]:
        shoots = f"{API}/namespaces/{FIRST_PROJECT}/shoots"
        while not bills.done():
            yield Write(shoots, workloads.SHOOTS.build(f"brief-{client}"))
            yield Write(f"{shoots}/brief-{client}", {}, "DELETE")

    async with asyncio.TaskGroup() as tasks:
        for client in range(_CREATING_CLIENTS):
            tasks.create_task(clients.send(site.server, writes(client), connections=1))
        while not bills.done():
            start = time.perf_counter()
            await clients.request(site.front, "GET", _PROJECT_REPORT)
            latencies.append(time.perf_counter() - start)
            await asyncio.wait([bills], timeout=_SECONDS_BETWEEN_REPORTS)
    await bills
    return max(latencies) * 1e3


def _table(title: str, sites: Sequence[Site], measure: Callable[[Site], Mapping[str, float]]) -> Table:
    """Measures all sites at once. `measure` returns seconds, by row."""
    table = Table(title, [site.name for site in sites])
    with ThreadPoolExecutor() as threads:
        for site, figures in zip(sites, threads.map(measure, sites), strict=True):
            for row, seconds in figures.items():
                table.add(row, site.name, seconds * 1e3)
    return table


def _background(site: Site) -> dict[str, float]:
    """Returns what the server's background work costs while it is idle, and how much it holds up creates."""

    def creates_and_deletes() -> Iterator[Write]:
        shoots = f"{API}/namespaces/{FIRST_PROJECT}/shoots"
        end = time.monotonic() + _BACKGROUND_SECONDS
        while time.monotonic() < end:
            yield Write(shoots, workloads.SHOOTS.build("brief"))
            yield Write(f"{shoots}/brief", {}, "DELETE")

    site.wait_quiet()
    before = site.server.cpu_seconds()
    time.sleep(_BACKGROUND_SECONDS)
    idle = site.server.cpu_seconds() - before
    creates = sorted(asyncio.run(clients.latencies_ms(site.server, creates_and_deletes()))[::2])
    return {
        "an idle server's CPU time in a second": idle / _BACKGROUND_SECONDS,
        "the median create, one at a time": creates[len(creates) // 2] / 1e3,
        "the slowest create": creates[-1] / 1e3,
    }


def _operations(site: Site) -> dict[str, float]:
    """Returns the CPU seconds of each operation, including the server's and etcd's, until they are idle again."""

    def run(*arguments: str) -> float:
        return servers.cpu_seconds_of([*site.command("quotaapi"), *arguments])

    def send(path: str, patch: dict[str, object]) -> float:
        site.request("PATCH", path, patch)
        return 0

    def scrape() -> float:
        asyncio.run(clients.read_text(site.server, "/metrics"))
        return 0

    def import_() -> float:
        with servers.etcd(past_days.ETCD_FLAGS) as empty:
            return run("import", export, f"--etcd-servers={empty.url}") + empty.cpu_seconds()

    store = f"--etcd-servers={site.etcd.url}"
    export = str(site.etcd.directory / "export.jsonl")
    share = f"{API}/namespaces/{SPONSOR}/quotas/{SHARE.partition('/')[2]}"
    operations: dict[str, Callable[[], float]] = {
        "a scrape of `/metrics`": scrape,
        "a dry run of a shorter lifetime": partial(send, f"{share}?dryRun=All", {"spec": {"clusterLifetimeDays": 7}}),
        "a new label on the CloudProfile": partial(send, PROFILE_PATH, {"metadata": {"labels": {"tier": "trial"}}}),
        "`quotaapi verify`": partial(run, "verify", store),
        "`quotaapi backup`": partial(run, "backup", str(site.etcd.directory / "backup.db"), store),
        "`quotaapi export`": partial(run, "export", export, store),
        "`quotaapi import`": import_,
    }
    figures = {}
    for row, operation in operations.items():
        before = site.cpu_seconds()
        client_seconds = operation()
        site.wait_quiet()
        figures[row] = client_seconds + site.cpu_seconds() - before
        say(f"{site.name}: {row}: {figures[row]:.2f} s")
    return figures
