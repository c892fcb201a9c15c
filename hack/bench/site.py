"""Installs one checkout, and measures the CPU time of operations on it.

Each measurement lasts until the server and etcd are idle again, so it includes any background work that the
operation causes.
"""

import asyncio
import os
import re
import signal
import subprocess
import time
from base64 import b64encode
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from hack.bench import clients, etcd_keys, past_days, servers
from hack.bench.cluster import wait
from hack.bench.registered_cluster import Person, RegisteredCluster
from hack.bench.report import say
from hack.bench.servers import TOKEN, BenchError, Server
from hack.bench.workloads import Object

_WAIT_SECONDS = 900
_NO_HURRY = f"--request-timeout={_WAIT_SECONDS}s"
_NO_RESYNC = "--resync-interval=24h"
"""The periodic resync is measured on its own, and would otherwise be added to whatever is running."""

_SERVER_FLAGS = (_NO_HURRY, "--currency=EUR", _NO_RESYNC, f"--admission-timeout={_WAIT_SECONDS // 2}s")
_QUIET_SECONDS = 1.5
_QUIET_CORES = 0.03
_RESYNC_SECONDS = 5


class Site:
    """An etcd and a stand-alone server that knows the Namespaces in `namespaces`.

    Both run until the ExitStack `running` is closed. etcd starts with a copy of the data directory `data`, if there is
    one. `figures` collects the measurements by name, with one value for each round. `environment` has variables for
    the server and for each `command`, and `flags` are the server's.
    """

    def __init__(
        self,
        name: str,
        checkout: Path,
        running: ExitStack,
        namespaces: Sequence[Object] = (),
        data: Path | None = None,
        environment: Mapping[str, str] | None = None,
        flags: Sequence[str] = (),
    ) -> None:
        self.name = name
        self.figures: dict[str, list[float]] = defaultdict(list)
        self.verify_peak_mb = 0.0
        self._checkout = checkout
        self._running = running
        self._namespaces = namespaces
        self._environment = environment or {}
        self._flags = (*_SERVER_FLAGS, *flags)
        self._cluster: RegisteredCluster | None = None
        self.etcd = running.enter_context(servers.etcd(past_days.ETCD_FLAGS, data=data))
        self._serving = running.enter_context(ExitStack())
        self.server = self._serve()

    def request(self, method: str, path: str, body: Object | None = None) -> Object:
        return asyncio.run(clients.request(self.front, method, path, body))

    @contextmanager
    def measured(self, operation: str, repeats: int = 1) -> Iterator[None]:
        """Records the CPU time that the server and etcd spend on an operation.

        The `with` block must run the operation `repeats` times.
        """
        server_before = self.server.cpu_seconds()
        etcd_before = self.etcd.cpu_seconds()
        yield
        self.wait_quiet()
        server_seconds = self.server.cpu_seconds() - server_before
        etcd_seconds = self.etcd.cpu_seconds() - etcd_before
        self._record(operation, server_seconds / repeats, etcd_seconds / repeats)

    def _record(self, operation: str, seconds: float, etcd_seconds: float) -> None:
        say(f"{self.name}: {operation}: {seconds:.3f} s, and etcd {etcd_seconds:.3f} s")
        self.figures[f"{operation}: quotaapi"].append(seconds * 1e3)
        self.figures[f"{operation}: etcd"].append(etcd_seconds * 1e3)

    @contextmanager
    def stopped(self) -> Iterator[None]:
        """Stops the server for the duration of the `with` block, and then starts a new one with empty caches."""
        self._stop()
        yield
        self.server = self._serve()
        self.wait_quiet()

    def restart(self) -> None:
        with self.stopped():
            pass

    def measure_start(self) -> None:
        """Measures a server's startup, until it has become the leader and its controllers are idle."""
        with self.stopped():
            etcd_before = self.etcd.cpu_seconds()
        self._record("start", self.server.cpu_seconds(), self.etcd.cpu_seconds() - etcd_before)
        if not self._resyncs():
            raise BenchError(f"{self.name} was idle before its controllers had run")

    def cpu_seconds_after_start(self, path: str) -> float:
        """Restarts the server, and returns the CPU time from when it is ready until it has answered a GET."""
        self._stop()
        self.server = self._serve()
        before = self.cpu_seconds()
        self.request("GET", path)
        return self.cpu_seconds() - before

    def measure_resync(self) -> None:
        """Measures the periodic resync on an otherwise idle server.

        Afterwards, it restarts the server with its usual settings.
        """
        self._stop()
        self.server = self._serve(f"--resync-interval={_RESYNC_SECONDS}s")
        wait("the first resync has ended", lambda: self._resyncs() > 0, _WAIT_SECONDS)
        self.wait_quiet()
        rounds_before = self._resyncs()
        server_before = self.server.cpu_seconds()
        etcd_before = self.etcd.cpu_seconds()
        time.sleep(_RESYNC_SECONDS)
        self.wait_quiet()
        server_seconds = self.server.cpu_seconds() - server_before
        etcd_seconds = self.etcd.cpu_seconds() - etcd_before
        rounds = self._resyncs() - rounds_before
        if not rounds:
            raise BenchError(f"{self.name} was idle before its resync had ended")
        self._record("resync", server_seconds / rounds, etcd_seconds / rounds)
        self.restart()

    def measure_verify(self) -> None:
        """Measures `verify --continue` when there are no new revisions to check.

        This is the fixed cost of every periodic run.

        etcd is compacted first, so from the second call on, `verify` reports that it has missed some
        revisions.
        """
        self._compact()
        self.wait_quiet()
        etcd_before = self.etcd.cpu_seconds()
        command = [*self.command("quotaapi"), "verify", "--continue", f"--etcd-servers={self.etcd.url}"]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as child:
            _, status, usage = os.wait4(child.pid, 0)
        if status:
            raise BenchError(f"the verification of {self.name} failed")
        self._record("verify", usage.ru_utime + usage.ru_stime, self.etcd.cpu_seconds() - etcd_before)
        self.verify_peak_mb = usage.ru_maxrss * 1024 / 1e6

    def join[ClusterT: RegisteredCluster](self, kind: type[ClusterT]) -> ClusterT:
        """Puts the server behind a new kube-apiserver with the same namespaces from now on."""
        with self.stopped():
            cluster = kind(self._checkout, self._namespaces, self.etcd, self._running)
            self._cluster = cluster
        return cluster

    @property
    def front(self) -> Server:
        """The server that users connect to."""
        return self._cluster.api if self._cluster else self.server

    def cpu_seconds(self) -> float:
        return self.server.cpu_seconds() + self.etcd.cpu_seconds()

    def touch_history(self) -> None:
        """Stores one record of the history again, which makes the server forget its sums, as midnight does."""
        start, end = (b64encode(key).decode() for key in (b"/registry/~days/", b"/registry/~days0"))
        (record,) = self.etcd_request("kv/range", {"key": start, "range_end": end, "limit": 1})["kvs"]
        self.etcd_request("kv/put", {"key": record["key"], "value": record["value"]})

    def defragment(self) -> None:
        """Shrinks etcd's database to its live data."""
        self._compact()
        self.etcd_request("maintenance/defragment", {})

    def _compact(self) -> None:
        revision = self.etcd_request("maintenance/status", {})["header"]["revision"]
        self.etcd_request("kv/compaction", {"revision": revision, "physical": True})

    def etcd_request(self, path: str, body: Object) -> Object:
        return etcd_keys.call(self.etcd, path, body)

    def _serve(self, *flags: str) -> Server:
        if self._cluster:
            return self._serving.enter_context(
                self._cluster.serving(self.name, (*self._flags, *flags), self._environment)
            )
        server = servers.quotaapi_on(
            self.etcd,
            self.name,
            self._checkout,
            self._namespaces,
            flags=(*self._flags, *flags),
            environment=self._environment,
        )
        return self._serving.enter_context(server)

    def _stop(self) -> None:
        shut_down(self.server)
        self._serving.close()

    def wait_quiet(self) -> None:
        wait_quiet(self.server)

    def _resyncs(self) -> int:
        metrics = asyncio.run(clients.read_text(self.server, "/metrics"))
        (count,) = re.findall(r"^quotaapi_resync_rounds_total (\S+)", metrics, re.MULTILINE)
        return int(float(count))

    def command(self, name: str) -> list[str]:
        """Returns the command line that starts one of the checkout's programs."""
        variables = (f"{variable}={value}" for variable, value in self._environment.items())
        return ["env", *variables, str(self._checkout / ".venv/bin" / name)]

    def connection_flags(self, person: Person) -> Sequence[str]:
        return (
            *(f"--server={self.front.url}", f"--token={TOKEN}", f"--as={person.name}"),
            *("--insecure-skip-tls-verify", _NO_HURRY),
        )


def shut_down(server: Server) -> None:
    """Stops a server gracefully, so that the next one doesn't have to wait for the leader's lease to expire."""
    os.kill(server.pid, signal.SIGTERM)
    without_reaping = os.WEXITED | os.WNOHANG | os.WNOWAIT
    wait("the server has stopped", lambda: bool(os.waitid(os.P_PID, server.pid, without_reaping)))


def wait_quiet(server: Server) -> None:
    """Waits until a server and its etcd have finished their background work."""

    def is_quiet() -> bool:
        before = server.cpu_seconds() + server.etcd.cpu_seconds()
        time.sleep(_QUIET_SECONDS)
        spent = server.cpu_seconds() + server.etcd.cpu_seconds() - before
        return spent < _QUIET_CORES * _QUIET_SECONDS

    wait(f"{server.name} is idle", is_quiet, _WAIT_SECONDS)
