"""Starts clusters that resemble a real installation.

quotaapi runs behind kube-apiserver's aggregation layer, and the server and the meter use the RBAC roles from
the Helm chart. The API registration, the chart and the programs all come from the checkout that is being
measured. Local processes take the place of pods.
"""

import asyncio
import json  # noqa: TID251 -- a comparison must not depend on this checkout's codec
import re
import subprocess
import time
from base64 import b64decode
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path

from apis.garden.v1beta1.metering.meteredcluster import DEFAULT_NAME, METERED_CLUSTER
from apis.group import GARDEN_V1BETA1
from hack.bench import clients, servers
from hack.bench.servers import TOKEN, BenchError, Etcd, Process, Server
from hack.bench.workloads import AGGREGATED_SHOOTS, API_VERSION, Object
from tests.helpers.network.balancer import Balancer
from tests.helpers.network.ports import reserved_port

_CONTROLLERS = ("clusterrole-aggregation", "garbagecollector", "resourcequota")
"""The last two controllers watch all pods and all claims, so their work is part of the cost of those objects."""

_RESERVATION_TIMEOUT = "5s"
"""The duration of a reservation. It's shorter than the default, because a Meter only becomes Ready after this time."""

_WAIT_SECONDS = 60
_POLL_SECONDS = 0.25
_QUIET_SECONDS = 1.75
"""This is longer than the longest interval between two runs of the meter's controller."""

_QUIET_CORES = 0.15


class Cluster:
    """A kube-apiserver that runs until the ExitStack `running` is closed.

    `parts` contains all processes of the cluster, grouped by role.
    """

    def __init__(self, running: ExitStack) -> None:
        self._running = running
        self.api = running.enter_context(servers.kube_apiserver(()))
        self.parts: dict[str, list[Process]] = defaultdict(list)
        self.parts["kube-apiserver and its etcd"] = [self.api, self.api.etcd]
        self._admin = self._kubeconfig("admin", TOKEN)

    def start_controllers(self, more: Sequence[str]) -> None:
        """Starts kube-controller-manager with its default rate limits, the basic controllers and `more`."""
        controllers = ",".join([*_CONTROLLERS, *more])
        port = reserved_port()
        command = [
            str(servers.kube_apiserver_binary().with_name("kube-controller-manager")),
            *(self._admin, f"--controllers={controllers}", "--leader-elect=false"),
            "--use-service-account-credentials",  # The admin would be exempt from Priority and Fairness.
            *("--bind-address=127.0.0.1", f"--secure-port={port}"),
        ]
        self._start("kube-controller-manager", command, f"https://127.0.0.1:{port}/healthz")

    def request(self, method: str, path: str, body: Object | None = None) -> Object:
        return asyncio.run(clients.request(self.api, method, path, body))

    def cpu_seconds(self) -> dict[str, float]:
        """Returns the CPU time that the processes of each role have used so far."""
        return {role: sum(map(Process.cpu_seconds, processes)) for role, processes in self.parts.items()}

    def wait_quiet(self, seconds: float = _WAIT_SECONDS) -> None:
        """Waits until the whole cluster is nearly idle, which means that it has finished the work caused by a load."""

        def is_quiet() -> bool:
            before = sum(self.cpu_seconds().values())
            time.sleep(_QUIET_SECONDS)
            return sum(self.cpu_seconds().values()) - before < _QUIET_CORES * _QUIET_SECONDS

        wait("the cluster is idle", is_quiet, seconds)

    def _start(self, role: str, command: Sequence[str], health_url: str) -> Process:
        log = self.api.directory / f"{role}-{len(self.parts[role])}.log"
        started = Process(role, self._running.enter_context(servers.process(command, log, health_url)))
        self.parts[role].append(started)
        return started

    def _register(self, program: str, port: int, directory: Path) -> None:
        """Registers a quotaapi server on a local port, and writes its certificate and key to `directory`."""
        run(program, "register", self._admin, "--external-name=localhost", f"--port={port}")
        secret = self.request("GET", "/api/v1/namespaces/quotaapi/secrets/quotaapi-serving")
        for name in ("tls.crt", "tls.key"):
            (directory / name).write_bytes(b64decode(secret["data"][name]))

    def _apply_chart(self, chart: Path) -> None:
        """Applies the Helm chart to get its RBAC roles and flow control settings.

        The chart's Deployments have no effect, because the cluster has no nodes.
        """
        values = "--set=etcd.servers={https://unused:2379},meter.enabled=true"
        objects = run("helm", "template", "quotaapi", str(chart), "--namespace=quotaapi", "--no-hooks", values)
        # `quotaapi register` has created the generated objects, with a Service that leads to the local servers.
        objects = "\n---\n".join(text for text in objects.split("\n---\n") if "templates/generated.yaml" not in text)
        kubectl = str(servers.kube_apiserver_binary().with_name("kubectl"))
        cache = f"--cache-dir={self.api.directory}"
        run(kubectl, self._admin, cache, "create", "--validate=false", "-f-", stdin=objects)

    def _serve_command(self, program: str, port: int, store: Etcd) -> list[str]:
        files = store.directory
        return [
            *(program, "serve", self._account("quotaapi"), f"--etcd-servers={store.url}"),
            *("--bind-address=127.0.0.1", f"--secure-port={port}", f"--data-dir={files}/{port}"),
            *(f"--tls-cert-file={files}/tls.crt", f"--tls-private-key-file={files}/tls.key"),
        ]

    def _account(self, name: str) -> str:
        path = f"/api/v1/namespaces/quotaapi/serviceaccounts/{name}/token"
        token = self.request("POST", path, {"spec": {"expirationSeconds": 24 * 3600}})["status"]["token"]
        return self._kubeconfig(name, token)

    def _kubeconfig(self, user: str, token: str) -> str:
        """Writes a kubeconfig file, and returns the `--kubeconfig` flag that points to it."""
        cluster = {"server": self.api.url, "insecure-skip-tls-verify": True}
        config = {
            "clusters": [{"name": "bench", "cluster": cluster}],
            "users": [{"name": user, "user": {"token": token}}],
            "contexts": [{"name": "bench", "context": {"cluster": "bench", "user": user}}],
            "current-context": "bench",
        }
        path = self.api.directory / f"{user}.kubeconfig"
        # Another replica may be reading the file.
        written = path.with_suffix(".new")
        written.write_text(json.dumps(config))
        written.replace(path)
        return f"--kubeconfig={path}"


class Installation(Cluster):
    """A cluster in which a checkout's Helm chart is installed, and its API servers and their etcd are running.

    The meters aren't running until `start_meters` is called.
    """

    def __init__(self, checkout: Path, replicas: int, running: ExitStack, controllers: Sequence[str] = ()) -> None:
        super().__init__(running)
        self._program = str(checkout / ".venv/bin/quotaapi")
        self._replicas = replicas
        self.etcd = running.enter_context(servers.etcd())
        self.parts["server's etcd"] = [self.etcd]
        self._server_ports, front = self._service()
        self._register(self._program, front, self.etcd.directory)
        for port in self._server_ports:
            self._start_server(port)
        wait("the group is served", lambda: servers.is_healthy(f"{self.api.url}/apis/{API_VERSION}"))
        self._apply_chart(checkout / "hack/helm-chart")
        # The controllers start last, because they only discover new kinds every 30 seconds.
        self.start_controllers(controllers)
        self._meter_ports, self._meter_front = self._service()

    def as_server(self, name: str) -> Server:
        """Returns the first server, as clients reach it through the aggregator."""
        return replace(
            self.api,
            name=name,
            pid=self.parts["server"][0].pid,
            workloads=[AGGREGATED_SHOOTS],
            verify_command=servers.verify_command(self._program, self.etcd),
        )

    def counter(self, name: str) -> float:
        """Returns the sum of a Prometheus counter without labels over all servers."""
        total = 0.0
        for port in self._server_ports:
            server = replace(self.api, url=f"https://127.0.0.1:{port}")
            metrics = asyncio.run(clients.read_text(server, "/metrics"))
            (value,) = re.findall(rf"^{name} (\S+)", metrics, re.MULTILINE)
            total += float(value)
        return total

    def _start_server(self, port: int) -> Process:
        command = self._serve_command(self._program, port, self.etcd)
        return self._start("server", command, f"https://127.0.0.1:{port}/readyz")

    def start_meters(self) -> None:
        served = self.request("GET", f"/apis/{GARDEN_V1BETA1}")["resources"]
        # The other checkout of a comparison may not have this kind.
        if any(resource["name"] == METERED_CLUSTER.plural for resource in served):
            run(self._program, "install-meters", self._admin, f"--metered-cluster={DEFAULT_NAME}")
        for port in self._meter_ports:
            self._start_meter(port)

    def _start_meter(self, port: int) -> Process:
        command = [
            *(self._program, "meter", self._account("quotaapi-meter"), f"--reservation-timeout={_RESERVATION_TIMEOUT}"),
            *(f"--listen=127.0.0.1:{port}", f"--url=https://127.0.0.1:{self._meter_front}"),
            *("--namespace=quotaapi", "--owner=quotaapi:meter-installation"),
        ]
        return self._start("meter or webhook", command, f"https://127.0.0.1:{port}/readyz")

    def _service(self) -> tuple[list[int], int]:
        """Returns a port for each replica, and a front port that balances connections across them like a Service.

        The balancer takes CPU time. A single replica gets one too, or it would have an unfair advantage.
        """
        ports = [reserved_port() for _ in range(self._replicas)]
        balancer = self._running.enter_context(closing(Balancer()))
        balancer.backends = ports
        return ports, balancer.port


def wait(what: str, holds: Callable[[], bool], seconds: float = _WAIT_SECONDS) -> None:
    """Polls until `holds()` returns true. Raises BenchError if that takes longer than `seconds`."""
    deadline = time.monotonic() + seconds
    while not holds():
        if time.monotonic() > deadline:
            raise BenchError(f"waited {seconds:g} s in vain until {what}")
        time.sleep(_POLL_SECONDS)


def run(*command: str, stdin: str = "") -> str:
    """Runs a command and returns its output. Raises BenchError if it fails."""
    try:
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=_WAIT_SECONDS, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise BenchError(f"{command[0]}: {error}") from error
    if done.returncode:
        raise BenchError(f"{command[0]} failed:\n{done.stderr}")
    return done.stdout
