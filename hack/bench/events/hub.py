"""A cluster with the chart's servers, meters and etcd, whose replicas can be stopped and replaced."""

import asyncio
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import aiohttp

from hack.bench import clients, past_days, servers
from hack.bench.cluster import Cluster
from hack.bench.events import chart
from hack.bench.events.clock import ShiftedClock
from hack.bench.events.deployment import Deployment, Replica
from hack.bench.members import API, METERS
from hack.bench.report import say
from hack.bench.servers import BenchError, Process

_PROGRAM = str(Path(sys.executable).with_name("quotaapi"))
SCRAPE_SECONDS = 3
"""The pause between two reads of a server's metrics, which cost more than reading a quota."""
_POLL_SECONDS = 1
_PROGRESS_SECONDS = 30
_QUIET_SECONDS = 2
_QUIET_ATTEMPTS = 30
_QUIET_CORES = 0.3
"""The two teams keep a replica well below this, and bulk work keeps it above."""


class Unsettled(BenchError):
    """The cluster did not reach a state in time."""


class Hub(Cluster):
    """Runs a kube-apiserver and an etcd for quotaapi. It has no servers or meters until they are scaled up.

    `processes` has every process that was ever started, and `limit_bytes` the memory limits of servers and meters.
    The servers' clock starts early on the last day of the previous month.
    """

    def __init__(
        self, checkout: Path, values: Sequence[str], logs: Path, timeout_seconds: float, running: ExitStack
    ) -> None:
        super().__init__(running)
        self._timeout_seconds = timeout_seconds
        self._chart = checkout / "hack/helm-chart"
        containers = chart.containers(self._chart, values)
        self.etcd = self._start_etcd(containers["quotaapi-etcd"])
        self.processes = [
            Process("benchmark and balancers", os.getpid()),
            self.api,
            Process("kube-apiserver's etcd", self.api.etcd.pid),
            self.etcd,
        ]
        self.limit_bytes: dict[Process, int] = {}
        self.clock = ShiftedClock(self.etcd.directory / "clock")
        self.clock.set(datetime.now(UTC).replace(day=1, hour=1) - timedelta(days=1))
        self.servers = Deployment("server", containers["quotaapi"], self._server, self._started, logs, running)
        self.meters = Deployment("meter", containers["quotaapi-meter"], self._meter, self._started, logs, running)
        self._register(_PROGRAM, self.servers.port, self.etcd.directory)
        say(f"to look around, use kubectl {self._admin}; quotaapi's etcd is at {self.etcd.url}")

    def install(self) -> None:
        """Starts the first server, applies the chart, and starts kube-controller-manager."""
        self.servers.scale_up(1)
        self._apply_chart(self._chart)
        self.wait_served()
        self.start_controllers(())
        self.processes += self.parts["kube-controller-manager"]

    def wait(self, obstacle: Callable[[], str], pause_seconds: float = _POLL_SECONDS) -> None:
        """Polls until `obstacle` no longer says what is missing. Raises Unsettled, or BenchError if a replica ends."""
        start = time.monotonic()
        reported = start
        while True:
            self.servers.check()
            self.meters.check()
            try:
                missing = obstacle()
            except (BenchError, aiohttp.ClientError, TimeoutError) as error:
                missing = repr(error)
            if not missing:
                return
            if time.monotonic() > start + self._timeout_seconds:
                raise Unsettled(f"after {self._timeout_seconds:.0f} s, {missing}")
            if time.monotonic() > reported + _PROGRESS_SECONDS:
                reported = time.monotonic()
                say(f"waiting: {missing}")
            time.sleep(pause_seconds)

    def wait_ready(self, deployment: Deployment) -> None:
        self.wait(lambda: "" if deployment.is_ready() else f"a {deployment.name} is not ready")

    def wait_served(self) -> None:
        """Waits until the servers are ready, and kube-apiserver forwards requests to them."""
        self.wait_ready(self.servers)
        # This makes kube-apiserver check them at once, as a change of the Service's endpoints would.
        patch = {"metadata": {"annotations": {"ready": self.clock().isoformat()}}}
        self.request("PATCH", "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.garden.sapcloud.io", patch)
        self.wait(lambda: "" if servers.is_healthy(f"{self.api.url}{API}/meters") else "the API is not served")

    def wait_settled(self) -> None:
        """Waits until the replicas have finished their bulk work, and the meters are ready and watching."""
        self.wait_ready(self.servers)
        self.wait_ready(self.meters)
        if not any(self._is_quiet() for _ in range(_QUIET_ATTEMPTS)):
            say(f"a replica still uses over {_QUIET_CORES} cores")
        self.wait(self._unready_meter)
        self.wait(self._missing_watches, SCRAPE_SECONDS)

    def metric(self, replica: Replica, pattern: str) -> float:
        """Returns the sum of a replica's samples whose name and labels match a regular expression."""
        page = asyncio.run(clients.read_text(replace(self.api, url=replica.url), "/metrics"))
        return sum(map(float, re.findall(rf"^{pattern} (\S+)$", page, re.MULTILINE)))

    def claim_watches(self, server: Replica) -> float:
        return self.metric(server, r'apiserver_longrunning_requests{.*resource="quotaclaims".*}')

    def verify(self) -> subprocess.CompletedProcess[str]:
        """Checks the sums and limits at all revisions since the last call that etcd still has."""
        command = [*servers.verify_command(_PROGRAM, self.etcd), "--continue"]
        with suppress(subprocess.TimeoutExpired):
            return subprocess.run(command, capture_output=True, text=True, timeout=self._timeout_seconds, check=False)
        raise BenchError(f"verify has not ended within {self._timeout_seconds:.0f} s")

    def _is_quiet(self) -> bool:
        replicas = [*self.servers.replicas, *self.meters.replicas]
        before = {replica.process: replica.process.cpu_seconds() for replica in replicas}
        time.sleep(_QUIET_SECONDS)
        most = max(process.cpu_seconds() - seconds for process, seconds in before.items())
        return most < _QUIET_CORES * _QUIET_SECONDS

    def _unready_meter(self) -> str:
        for replica in self.meters.replicas:
            if not self.metric(replica, 'quotaapi_meter_ready{meter="pods"}'):
                return f"{replica.process.name} doesn't consider the Meter ready"
        return ""

    def _missing_watches(self) -> str:
        """Checks that the meters and kube-controller-manager watch the claims."""
        watches = sum(map(self.claim_watches, self.servers.replicas))
        wanted = len(self.meters.replicas) * len(METERS) + 1
        return "" if watches >= wanted else f"{watches:.0f} of {wanted} watches of claims are open"

    def _start_etcd(self, container: chart.Container) -> servers.Etcd:
        environment = {
            name: container.environment[name] for name in ("ETCD_QUOTA_BACKEND_BYTES", "ETCD_SNAPSHOT_COUNT")
        }
        environment["GOMEMLIMIT"] = str(container.limit_bytes * 2 // 3)  # as in the chart's start script
        return self._running.enter_context(servers.etcd([past_days.LARGE_TXNS], environment))

    def _started(self, process: Process, container: chart.Container) -> None:
        self.limit_bytes[process] = container.limit_bytes
        self.processes.append(process)

    def _server(self, port: int) -> list[str]:
        _, *arguments = self._serve_command(_PROGRAM, port, self.etcd)
        return [*self.clock.program, *arguments]

    def _meter(self, port: int) -> list[str]:
        return [
            *(sys.executable, "-m", "quotaapi", "meter", self._account("quotaapi-meter"), "--namespace=quotaapi"),
            *(f"--listen=127.0.0.1:{port}", f"--url=https://127.0.0.1:{self.meters.port}"),
        ]
