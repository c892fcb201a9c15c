"""Measures each event, and decides whether it did any harm."""

import re
import time
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from hack.bench import etcd_keys
from hack.bench.events import chart
from hack.bench.events.everyday import EVENTS, Event
from hack.bench.events.hub import Hub, Unsettled
from hack.bench.events.population import Population
from hack.bench.events.teams import ROOMY, Attempt, Experience, Teams
from hack.bench.events.usage import MIB, Usage, sampled
from hack.bench.report import Table, say
from hack.bench.servers import BenchError, Process

_MAX_MEMORY_PERCENT = 90
_BASE_TIMEOUT_SECONDS = 180
_SLOWEST_PODS_PER_SECOND = 40
_COLUMNS = (
    *("Creates", "Refused", "Unavoidably refused", "Slowest create (s)", "Slowest release (s)", "Settled after (s)"),
    *("Server (MiB)", "Meter (MiB)"),
)
_PROCESS_COLUMNS = ("CPU time (s)", "Peak memory (MiB)", "Share of the limit (%)")


@dataclass(frozen=True, slots=True)
class EventOptions:
    """See the command-line options for the meaning of each field."""

    pods: int
    namespaces: int
    only: Collection[str]
    values: Sequence[str]
    logs: Path
    verify_each: bool


class EventBenchmark:
    """Runs the `--events` benchmark. The cluster runs until the ExitStack `running` is closed."""

    def __init__(self, checkout: Path, options: EventOptions, running: ExitStack) -> None:
        self._options = options
        self._faults: list[str] = []
        values = [*chart.values_for(options.pods, options.namespaces), *options.values]
        self._summary = Table(f"{options.pods:,} pods in {options.namespaces:,} namespaces", _COLUMNS, ratios=False)
        self._summary.notes.append(f"Helm values: {', '.join(values) or 'the defaults'}.")
        options.logs.mkdir(parents=True, exist_ok=True)
        say(f"the logs are in {options.logs}")
        timeout_seconds = _BASE_TIMEOUT_SECONDS + options.pods / _SLOWEST_PODS_PER_SECOND
        self._hub = Hub(checkout, values, options.logs, timeout_seconds, running)
        self._hub.install()
        self._population = Population(self._hub, options.pods, options.namespaces)
        self._population.create()
        self._teams = Teams(self._hub)

    def tables(self) -> Iterator[Table]:
        """Yields each event's results as soon as it ends. Raises BenchError at the end if any event did harm."""
        yield self._first_count()
        for name, kind in EVENTS.items():
            if name in self._options.only:
                yield from self._measure(name, kind(self._hub, self._population))
        if not self._options.verify_each:
            self._verify("at the end", self._summary)
        yield self._summary
        if self._faults:
            raise BenchError("\n  ".join(["these checks failed:", *self._faults]))

    def _first_count(self) -> Table:
        """Lets one meter and one server create the claims, which is faster than with two, and then adds the others."""
        hub = self._hub
        with sampled(hub.processes) as usages:
            start = time.monotonic()
            hub.meters.scale_up(1)
            if "month-end" in self._options.only:
                self._population.store_history()
            self._population.wait_billed()
            seconds = time.monotonic() - start
            hub.servers.scale_up()
            hub.wait_ready(hub.servers)
            # kube-apiserver would otherwise keep sending everything over its connections to the first replicas.
            hub.servers.reconnect()
            hub.meters.scale_up()
            hub.wait_ready(hub.meters)
            hub.meters.reconnect()
            hub.wait_settled()
        table = self._process_table("set-up", usages)
        table.notes.append(f"One meter and one server counted the existing pods in {seconds:.0f} s.")
        if self._options.verify_each:
            self._verify("set-up", table)
        return table

    def _measure(self, name: str, event: Event) -> Iterator[Table]:
        say(f"preparing {name}")
        event.prepare()
        say(f"beginning {name}")
        with sampled(self._hub.processes) as usages, self._teams.working() as experience:
            seconds, unsettled = self._until_settled(event, experience)
        refused = [attempt for attempt in experience.fitting if not attempt.is_admitted]
        unavoidable = event.unavoidable(refused)
        harmful = [attempt for attempt in refused if attempt not in unavoidable]
        creates = [attempt.answered - attempt.sent for attempt in experience.fitting if attempt.team == ROOMY]
        figures = (
            *(len(experience.fitting), len(harmful), len(unavoidable)),
            *(max(creates, default=seconds), max(experience.release_seconds, default=seconds), seconds),
            *(_peak_mib(usages, "server"), _peak_mib(usages, "meter")),
        )
        row = Table("Event", _COLUMNS, ratios=False)
        for column, figure in zip(_COLUMNS, figures, strict=True):
            row.add(name, column, figure)
            self._summary.add(name, column, figure)
        for fault in (*(unsettled or event.faults()), *_harm(experience, harmful)):
            self._fail(name, fault, row)
        row.notes += (*event.notes, *_by_reason("Refused", harmful), *_by_reason("Unavoidably refused", unavoidable))
        kept_out = sum(not attempt.is_admitted for attempt in experience.excessive)
        row.notes.append(f"Of {len(experience.excessive)} pods above the limit, {kept_out} were refused.")
        yield row
        table = self._process_table(name, usages)
        if self._options.verify_each:
            self._verify(name, table)
        yield table

    def _until_settled(self, event: Event, experience: Experience) -> tuple[float, list[str]]:
        """Returns the seconds that the event took, and the reason if it never settled."""
        start = time.monotonic()
        try:
            event.happen()
            happened = time.monotonic()
            self._hub.wait_settled()
            self._population.wait_billed()
            self._hub.wait(lambda: experience.obstacle(happened))
        except Unsettled as error:
            return time.monotonic() - start, [str(error)]
        return time.monotonic() - start, []

    def _process_table(self, name: str, usages: Mapping[Process, Usage]) -> Table:
        table = Table(f"Processes during {name}", _PROCESS_COLUMNS, ratios=False)
        cpu, memory, share = _PROCESS_COLUMNS
        for process, usage in usages.items():
            table.add(process.name, cpu, usage.cpu_seconds)
            table.add(process.name, memory, usage.peak_mib)
            if limit_mib := self._hub.limit_bytes.get(process, 0) / MIB:
                percent = usage.peak_mib / limit_mib * 100
                table.add(process.name, share, percent)
                if percent >= _MAX_MEMORY_PERCENT:
                    self._fail(name, f"{process.name} reached {percent:.0f}% of {limit_mib:.0f} MiB", table)
        size = int(etcd_keys.call(self._hub.etcd, "maintenance/status", {})["dbSize"])
        table.notes.append(f"etcd's database has {size / MIB:,.0f} MiB.")
        return table

    def _verify(self, name: str, table: Table) -> None:
        say("verifying")
        done = self._hub.verify()
        table.notes += (f"verify: {line}" for line in (done.stdout + done.stderr).splitlines())
        if done.returncode:
            self._fail(name, f"verify ended with {done.returncode}", table)

    def _fail(self, name: str, fault: str, table: Table) -> None:
        self._faults.append(f"{name}: {fault}")
        table.notes.append(f"**Failed:** {fault}")


def _peak_mib(usages: Mapping[Process, Usage], program: str) -> float:
    return max(usage.peak_mib for process, usage in usages.items() if process.name.startswith(program))


def _harm(experience: Experience, refused: Sequence[Attempt]) -> Iterator[str]:
    if refused:
        yield f"{len(refused)} pods that fit were refused"
    if admitted := [attempt for attempt in experience.excessive if attempt.is_admitted]:
        yield f"{len(admitted)} pods above the limit were admitted, the first at {admitted[0].time:%T}"
    if experience.errors:
        yield f"{len(experience.errors)} other requests failed, the first at {experience.errors[0]}"


def _by_reason(title: str, refused: Sequence[Attempt]) -> Iterator[str]:
    """Yields a line for each group of refusals whose messages only differ in their numbers."""
    groups = defaultdict(list)
    for attempt in refused:
        groups[attempt.status, re.sub(r"\w*\d\w*", "", attempt.message)].append(attempt)
    for (status, _), group in groups.items():
        teams = " and ".join(sorted({attempt.team for attempt in group}))
        period = f"from {group[0].time:%T} to {group[-1].time:%T}"
        yield f"{title}: {len(group)} of {teams} with {status}, {period}: `{group[0].message}`"
