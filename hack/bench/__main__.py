"""Compares this checkout with a kube-apiserver and with another checkout, and prints Markdown tables.

Needs Linux, wrk and etcd, and for the meter, helm. QUOTAAPI_ETCD chooses the etcd. Kubernetes is taken from the
directory KUBE_BIN, or installed with micromamba.
"""

import argparse
import os
import platform
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

from hack.bench import costly, fleet, idle_tabs, servers, trial, workloads
from hack.bench.claims import ClaimComparison, ClaimScale
from hack.bench.cluster import Installation
from hack.bench.company import Company
from hack.bench.comparison import Comparison, Scale
from hack.bench.events.benchmark import EventBenchmark, EventOptions
from hack.bench.events.everyday import EVENTS
from hack.bench.meter import MeterComparison, MeterScale
from hack.bench.report import Table
from hack.bench.servers import BenchError
from hack.bench.size_and_age import SizeAndAge

_ROOT = Path(__file__).resolve().parents[2]


def main() -> None:
    options = _parser().parse_args()
    without_wrk = options.history or options.tabs or options.fleet or options.events or options.trial or options.costly
    if not without_wrk and shutil.which("wrk") is None:
        raise BenchError("wrk is not installed (Debian: apt-get install wrk)")
    # Every watcher needs a file descriptor, here and in the servers, which inherit the limit.
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    # Treat SIGTERM like Ctrl-C, so that the servers are stopped.
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    print(_environment(options), end="\n\n", flush=True)
    with ExitStack() as running:
        for table in _tables(options, running):
            print(table.markdown(ratios=not options.summary), flush=True)


def _tables(options: argparse.Namespace, running: ExitStack) -> Iterator[Table]:
    if options.summary:
        return _summary(options)
    if options.events:
        return _of_events(options, running).tables()
    if options.fleet:
        return fleet.tables(_ROOT, options.fleet, options.fleet * options.claims_per_cluster, options.rounds)
    if options.trial:
        return trial.tables(_ROOT, options.against, options.trial, options.rounds, only=options.views)
    company = Company(options.namespaces, options.quotas, options.claims_per_namespace)
    if options.costly:
        return costly.tables(_ROOT, company, options.rounds)
    if options.tabs:
        return idle_tabs.tables(_ROOT, options.against, company, options.tabs, options.rounds)
    if options.history:
        return SizeAndAge(
            _ROOT, options.against, company, options.history, options.rounds, only_views=options.views
        ).tables()
    start = _of_meter if options.meter else _of_claims if options.claims else _of_servers
    return start(options, running).tables()


def _summary(options: argparse.Namespace) -> Iterator[Table]:
    """Measures pods and Shoots for docs/reference/performance.md."""
    installations = {"quotaapi, two replicas": (_ROOT, 2), "quotaapi, one replica": (_ROOT, 1)}
    of_pods = MeterScale(
        lives=0, deployment=options.deployment, rounds=options.rounds, seconds=options.seconds, rates=()
    )
    with ExitStack() as running:
        yield from MeterComparison(installations, of_pods, running).tables()
    of_shoots = Scale(shoots=0, watchers=0, lists=0, connections=[20], rounds=options.rounds, seconds=options.seconds)
    with servers.quotaapi("quotaapi", _ROOT) as ours, servers.kube_apiserver() as theirs:
        yield from Comparison([ours, theirs], of_shoots).tables()


def _of_servers(options: argparse.Namespace, running: ExitStack) -> Comparison:
    scale = Scale(
        shoots=options.shoots,
        watchers=options.watchers,
        lists=options.lists,
        connections=options.connections,
        rounds=options.rounds,
        seconds=options.seconds,
    )
    workload = workloads.BUDGETED_SHOOTS if options.budget else workloads.SHOOTS
    wanted = [servers.quotaapi("quotaapi", _ROOT, workload=workload), servers.kube_apiserver()]
    if options.against:
        wanted.append(servers.quotaapi("other checkout", options.against))
    started = list(map(running.enter_context, wanted))
    if options.aggregated:
        started.append(Installation(_ROOT, options.replicas, running).as_server("in a cluster"))
    return Comparison(started, scale)


def _of_claims(options: argparse.Namespace, running: ExitStack) -> ClaimComparison:
    scale = ClaimScale(options.namespaces, options.claims, options.rounds, options.seconds)
    large = running.enter_context(servers.quotaapi("large quota", _ROOT, scale.labelled_namespaces()))
    small = running.enter_context(servers.quotaapi("empty quotas", _ROOT))
    other = None
    if options.against:
        other = running.enter_context(servers.quotaapi("other checkout", options.against))
    return ClaimComparison(large, small, other, scale)


def _of_meter(options: argparse.Namespace, running: ExitStack) -> MeterComparison:
    checkouts = {"meter": _ROOT} | ({"other checkout": options.against} if options.against else {})
    scale = MeterScale(options.meter, options.deployment, options.rounds, options.seconds, options.rates)
    installations = {name: (checkout, options.replicas) for name, checkout in checkouts.items()}
    return MeterComparison(installations, scale, running)


def _of_events(options: argparse.Namespace, running: ExitStack) -> EventBenchmark:
    if options.events < options.namespaces:
        raise BenchError(f"{options.events} pods can't fill {options.namespaces} namespaces: lower --namespaces")
    logs = options.logs or Path(tempfile.mkdtemp(prefix="quotaapi-bench-logs-"))
    chosen = EventOptions(options.events, options.namespaces, options.only, options.set, logs, options.verify_each)
    return EventBenchmark(_ROOT, chosen, running)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="hack/bench/run", description=__doc__)
    add = parser.add_argument
    add("--against", type=Path, metavar="DIR", help="another checkout, with its own .venv")
    add("--aggregated", action="store_true", help="also measure shoots through the aggregator")
    add("--replicas", type=int, default=1, help="servers and meters in a cluster (default 1)")
    add("--rounds", type=int, default=3, help="turns of each server (default %(default)s)")
    add("--seconds", type=int, default=3, help="length of a turn (default %(default)s)")
    _add_benchmarks(parser)
    _add_sizes(parser)
    _add_event_options(parser)
    return parser


def _add_benchmarks(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument_group("what to measure").add_mutually_exclusive_group().add_argument
    add("--summary", action="store_true", help="measure pods and shoots for the performance page")
    add("--budget", action="store_true", help="give the quota of this checkout's shoots a budget")
    add(
        "--claims",
        type=int,
        nargs="?",
        const=100_000,
        metavar="N",
        help="measure claims instead, also under a quota that has N of them (default %(const)s)",
    )
    add(
        "--meter",
        type=int,
        nargs="?",
        const=400,
        metavar="N",
        help="measure pods instead: creates, and the whole life of N of them (default %(const)s)",
    )
    add(
        "--events",
        type=int,
        nargs="?",
        const=40_000,
        metavar="N",
        help="measure restarts, new prices and other everyday events instead, with N pods (default %(const)s)",
    )
    add("--tabs", type=int, metavar="N", help="measure the open start pages of N teams in a large company instead")
    add(
        "--trial",
        type=int,
        nargs="+",
        metavar="N",
        help="measure the views and commands of a trial program instead, for each number N of projects with ten Shoots",
    )
    add("--costly", action="store_true", help="measure new connections and a costly dry run instead")
    add("--fleet", type=int, metavar="N", help="measure the hub of N clusters instead")
    add(
        "--history",
        type=int,
        nargs="?",
        const=400,
        metavar="DAYS",
        help="measure reports and background work instead, in a large company with DAYS of history "
        "(default %(const)s, at least 31)",
    )


def _add_sizes(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument_group("sizes").add_argument
    add("--shoots", type=int, default=5000, help="shoots to read; 0: only creates (default 5000)")
    add("--watchers", type=int, default=1000, help="concurrent watches (default %(default)s)")
    add("--lists", type=int, default=100, help="lists that nobody reads (default %(default)s)")
    add(
        "--connections",
        type=int,
        nargs="+",
        default=[1, 20, 100],
        help="numbers of connections that create (default 1 20 100)",
    )
    add(
        "--namespaces",
        type=int,
        default=2000,
        help="with --claims, --costly, --events, --history or --tabs: the number of namespaces (default %(default)s)",
    )
    add(
        "--deployment",
        type=int,
        default=500,
        metavar="N",
        help="with --meter or --summary: the pods of the Deployment (default %(default)s)",
    )
    add(
        "--rates",
        type=int,
        nargs="*",
        default=[2, 8],
        metavar="N",
        help="with --meter: also measure pods that arrive at N per second (default 2 8)",
    )
    add("--claims-per-cluster", type=int, default=40, metavar="N", help="with --fleet (default %(default)s)")
    add("--quotas", type=int, default=500, help="with --history or --tabs: at least 12 (default %(default)s)")
    add(
        "--views",
        nargs="+",
        default=(),
        metavar="VIEW",
        help="with --history or --trial: only these, such as /bill or 'top -A'",
    )
    add(
        "--claims-per-namespace",
        type=int,
        default=1,
        metavar="N",
        help="with --history or --tabs (default %(default)s)",
    )


def _add_event_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument_group("with --events").add_argument
    add("--only", nargs="+", choices=EVENTS, default=EVENTS, metavar="EVENT", help="choose from %(choices)s")
    add("--set", action="append", default=[], metavar="KEY=VALUE", help="a Helm value, such as a memory limit")
    add("--logs", type=Path, metavar="DIR", help="keep the logs of servers and meters here (default: a new directory)")
    add("--verify-each", action="store_true", help="run `quotaapi verify` after each event, instead of at the end")


def _environment(options: argparse.Namespace) -> str:
    """Returns a sentence that names the machine and the versions."""
    versions = [_describe(_ROOT)]
    if options.against:
        versions.append(f"other checkout: {_describe(options.against)}")
    if not (options.claims or options.costly or options.fleet):
        versions.append(_first_line(str(servers.kube_apiserver_binary()), "--version"))
    versions.append(_first_line(servers.etcd_binary(), "--version").replace(" Version:", ""))
    cores = len(os.sched_getaffinity(0))
    return f"Measured on {cores} cores ({platform.machine()}) with {'; '.join(versions)}."


def _describe(checkout: Path) -> str:
    commit = _first_line("git", "-C", str(checkout), "describe", "--always", "--dirty")
    python = _first_line(sys.executable if checkout == _ROOT else str(checkout / ".venv/bin/python"), "--version")
    return f"quotaapi {commit or 'of an unknown commit'} on {python}"


def _first_line(*command: str) -> str:
    try:
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    except FileNotFoundError as error:
        raise BenchError(f"{command[0]} does not exist") from error
    return done.stdout.partition("\n")[0]


if __name__ == "__main__":
    try:
        main()
    except* BenchError as errors:
        print(f"hack/bench/run: {errors.exceptions[0]}", file=sys.stderr)
        sys.exit(1)
