"""Does the work of a Deployment, a kubelet and a Service for local processes.

New connections go to the ready replicas in turn, and existing ones stay where they are. Unlike a Service, the balancer
skips a replica that refuses connections, so a killed one only loses the requests that it already had.
"""

import os
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass
from itertools import count
from pathlib import Path

from hack.bench import servers
from hack.bench.cluster import run
from hack.bench.events.chart import Container
from hack.bench.report import say
from hack.bench.servers import BenchError, Process
from tests.helpers.network.balancer import Balancer
from tests.helpers.network.ports import reserved_port

REPLICAS = 2
_STARTUP_PROBE_SECONDS = 1


@dataclass(slots=True, eq=False)
class Replica:
    process: Process
    child: subprocess.Popen[bytes]
    port: int
    is_ready: bool = False

    @property
    def url(self) -> str:
        return f"https://127.0.0.1:{self.port}"


class Deployment:
    """The replicas of one program, which are killed when `running` is closed.

    `command` returns the command line for a port, and `started` is told about each new process.
    """

    def __init__(
        self,
        name: str,
        container: Container,
        command: Callable[[int], Sequence[str]],
        started: Callable[[Process, Container], None],
        logs: Path,
        running: ExitStack,
    ) -> None:
        self.name = name
        self.replicas: list[Replica] = []
        self._container = container
        self._command = command
        self._started = started
        self._logs = logs
        self._running = running
        self._numbers = count(1)
        self._routing = threading.Lock()
        self._balancer = running.enter_context(closing(Balancer()))
        self.port = self._balancer.port

    def scale_up(self, replicas: int = REPLICAS) -> None:
        """Starts the missing replicas, without waiting for them."""
        while len(self.replicas) < replicas:
            self._start()

    def reconnect(self) -> None:
        """Closes all connections to the replicas."""
        self._balancer.cut()

    def is_ready(self) -> bool:
        return all(replica.is_ready for replica in self.replicas)

    def check(self) -> None:
        """Raises BenchError if a replica has ended by itself."""
        for replica in self.replicas:
            if (code := replica.child.poll()) is not None:
                raise BenchError(f"{replica.process.name} has ended with {code}: see its log in {self._logs}")

    def terminate(self, replica: Replica) -> None:
        """Ends a replica as the deletion of its pod would. Raises BenchError if it outlasts its grace period."""
        deadline = time.monotonic() + self._container.grace_seconds
        say(f"terminating {replica.process.name}")
        if self._container.pre_stop_command:
            run(*self._container.pre_stop_command)
        replica.child.terminate()
        try:
            replica.child.wait(deadline - time.monotonic())
        except subprocess.TimeoutExpired as error:
            raise BenchError(f"{replica.process.name} has not ended within its grace period") from error

    def remove(self, replica: Replica) -> Replica:
        """Stops routing new connections to a replica, and returns it. The caller must end it."""
        with self._routing:
            self.replicas.remove(replica)
        self._route()
        return replica

    def _start(self) -> None:
        name = f"{self.name}-{next(self._numbers)}"
        port = reserved_port()
        command = [*self._command(port), *self._container.flags]
        environment = {**os.environ, **servers.AS_IN_THE_IMAGE, **self._container.environment}
        with (self._logs / f"{name}.log").open("wb") as log:
            child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment)
        self._running.enter_context(child)
        self._running.callback(child.kill)
        replica = Replica(Process(name, child.pid), child, port)
        self.replicas.append(replica)
        self._started(replica.process, self._container)
        say(f"started {name} with the process ID {child.pid} at {replica.url}")
        threading.Thread(target=self._probe, args=(replica,), daemon=True).start()

    def _probe(self, replica: Replica) -> None:
        """Runs the readiness probe until the replica ends or is removed."""
        probe = self._container.readiness
        failures = probe["failureThreshold"]
        while replica in self.replicas and replica.child.poll() is None:
            has_passed = servers.is_healthy(f"{replica.url}/readyz", probe["timeoutSeconds"])
            failures = 0 if has_passed else failures + 1
            if (is_ready := failures < probe["failureThreshold"]) != replica.is_ready:
                replica.is_ready = is_ready
                self._route()
                say(f"{replica.process.name} is {'ready' if is_ready else 'no longer ready'}")
            time.sleep(probe["periodSeconds"] if is_ready else _STARTUP_PROBE_SECONDS)

    def _route(self) -> None:
        with self._routing:
            self._balancer.backends = [replica.port for replica in self.replicas if replica.is_ready]
