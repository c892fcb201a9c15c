"""Starts the servers that are measured, each on loopback and with an etcd of its own."""

import json  # noqa: TID251 -- the benchmarks import nothing of the product
import os
import re
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.request
from base64 import b64encode
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from hack.bench.workloads import CUSTOM_SHOOTS, SHOOTS, Object, Workload

TOKEN = "bench-token"  # noqa: S105 -- for temporary servers on loopback
KUBERNETES_VERSION = "1.34.3"
_START_SECONDS = 120
_VERIFY_SECONDS = 600


class BenchError(Exception):
    """A measurement could not be taken, or a server misbehaved."""


@dataclass(frozen=True, slots=True)
class Process:
    """A running program. Its methods need Linux."""

    name: str
    pid: int

    def resident_mb(self) -> float:
        """Returns the resident memory in units of 10**6 bytes."""
        pages = int(Path(f"/proc/{self.pid}/statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE") / 1e6

    def peak_resident_mb(self) -> float:
        """Returns the highest value that `resident_mb` has had."""
        (kib,) = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.pid}/status").read_text())
        return int(kib) * 1024 / 1e6

    def cpu_seconds(self) -> float:
        """Returns the time that all its threads have spent in user and kernel mode."""
        user, kernel = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()[11:13]
        return (int(user) + int(kernel)) / os.sysconf("SC_CLK_TCK")


@dataclass(frozen=True, slots=True)
class Server(Process):
    """A running API server. `directory` has its certificates."""

    url: str
    directory: Path
    etcd: Process
    workloads: Sequence[Workload]
    verify_command: Sequence[str] = ()
    """The command that checks the ledgers. It is empty for kube-apiserver."""

    @property
    def shoots(self) -> Workload:
        """The workload whose objects are also read, listed and watched."""
        return self.workloads[0]

    @property
    def is_quotaapi(self) -> bool:
        return bool(self.verify_command)

    def verify(self) -> None:
        """Raises BenchError unless every ledger was exact at every revision."""
        done = subprocess.run(
            self.verify_command,
            capture_output=True,
            text=True,
            timeout=_VERIFY_SECONDS,
            check=False,
        )
        if done.returncode:
            raise BenchError(f"the verification of {self.name} failed:\n{done.stdout}{done.stderr}")


@contextmanager
def quotaapi(
    name: str, checkout: Path, namespaces: Sequence[Object] = (), workload: Workload = SHOOTS
) -> Iterator[Server]:
    """Runs a stand-alone quotaapi from a checkout that has a .venv. It knows the labels of `namespaces`."""
    program = str(checkout / ".venv/bin/quotaapi")
    with _workspace() as (directory, flags, etcd_url, etcd):
        port = _free_port()
        url = f"https://127.0.0.1:{port}"
        command = [
            *(program, "serve", "--stand-alone", *flags),
            *(f"--secure-port={port}", f"--data-dir={directory / 'server'}"),
        ]
        if namespaces:
            manifests = directory / "manifests"
            manifests.mkdir()
            (manifests / "namespaces.yaml").write_text("\n---\n".join(map(json.dumps, namespaces)))
            command.append(f"--admission-manifests-dir={manifests}")
        with _process(command, directory / "server.log", f"{url}/readyz") as pid:
            verify = (program, "verify", "--growth", f"--etcd-servers={etcd_url}")
            yield Server(name, pid, url, directory / "server", etcd, [workload], verify)


@contextmanager
def kube_apiserver(workloads: Sequence[Workload] = (CUSTOM_SHOOTS,)) -> Iterator[Server]:
    """Runs a kube-apiserver with its default admission plugins and no controllers."""
    with _workspace() as (directory, flags, _, etcd):
        port, key = _free_port(), directory / "service-accounts.key"
        url = f"https://127.0.0.1:{port}"
        key.write_bytes(
            ec.generate_private_key(ec.SECP256R1()).private_bytes(
                serialization.Encoding.PEM,
                serialization.PrivateFormat.TraditionalOpenSSL,
                serialization.NoEncryption(),
            )
        )
        command = [
            *(str(kube_apiserver_binary()), *flags),
            *(f"--secure-port={port}", f"--cert-dir={directory / 'server'}"),
            *("--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"),
            *("--authorization-mode=RBAC", "--service-cluster-ip-range=10.0.0.0/24"),
            "--service-account-issuer=https://kubernetes.default.svc",
            *(f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}"),
        ]
        with _process(command, directory / "server.log", f"{url}/readyz") as pid:
            yield Server("kube-apiserver", pid, url, directory / "server", etcd, workloads)


@contextmanager
def meter(checkout: Path, cluster: Server, server: Server) -> Iterator[Process]:
    """Runs a meter. Its hold is short, since the pods that wrk abandons would delay the final count."""
    address = f"127.0.0.1:{_free_port()}"
    command = [
        *(str(checkout / ".venv/bin/quotaapi"), "meter", f"--listen={address}", "--hold=10s"),
        *(f"--kubeconfig={_kubeconfig(cluster)}", f"--quota-kubeconfig={_kubeconfig(server)}"),
    ]
    with _process(command, cluster.directory / "meter.log", f"https://{address}/readyz") as pid:
        yield Process("meter", pid)


@contextmanager
def idle_webhook(cluster: Server) -> Iterator[tuple[Process, Object]]:
    """Runs a webhook that admits everything, with kube-apiserver's certificate. Yields it and its `clientConfig`."""
    port, certificate = _free_port(), cluster.directory / "apiserver.crt"
    script, url = Path(__file__).with_name("idle_webhook.py"), f"https://127.0.0.1:{port}"
    files = map(str, (certificate, certificate.with_suffix(".key")))
    command = [sys.executable, str(script), str(port), *files]
    with _process(command, cluster.directory / "webhook.log", url) as pid:
        bundle = b64encode(certificate.read_bytes()).decode()
        yield Process("webhook", pid), {"url": url, "caBundle": bundle}


def _kubeconfig(server: Server) -> Path:
    cluster = {"server": server.url, "insecure-skip-tls-verify": True}
    config = {
        "clusters": [{"name": "bench", "cluster": cluster}],
        "users": [{"name": "bench", "user": {"token": TOKEN}}],
        "contexts": [{"name": "bench", "context": {"cluster": "bench", "user": "bench"}}],
        "current-context": "bench",
    }
    path = server.directory / "bench.kubeconfig"
    path.write_text(json.dumps(config))
    return path


def kube_apiserver_binary() -> Path:
    """Returns the kube-apiserver in KUBE_BIN, or else conda-forge's, which is installed on first use."""
    if directory := os.environ.get("KUBE_BIN"):
        return Path(directory, "kube-apiserver")
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    prefix = cache / "quotaapi" / f"kubernetes-{KUBERNETES_VERSION}"
    binary = prefix / "bin/kube-apiserver"
    if not binary.exists():
        if shutil.which("micromamba") is None:
            raise BenchError(
                "set KUBE_BIN to a directory with kube-apiserver, or install micromamba"
            )
        # The end-to-end tests share this prefix, and they need the client too.
        packages = [f"kubernetes-{part}={KUBERNETES_VERSION}" for part in ("server", "client")]
        create = ["micromamba", "create", "--quiet", "--yes", "--channel", "conda-forge"]
        subprocess.run([*create, "--prefix", str(prefix), *packages], check=True)
    return binary


def etcd_binary() -> str:
    """Returns the system's etcd if there is one, and otherwise the one on the PATH."""
    found = shutil.which("etcd", path="/usr/local/bin:/usr/bin") or shutil.which("etcd")
    if found is None:
        raise BenchError("etcd is not installed (Debian: apt-get install etcd-server)")
    return found


@contextmanager
def _workspace() -> Iterator[tuple[Path, list[str], str, Process]]:
    """Runs an etcd. Yields a temporary directory, the flags that both servers share, etcd's URL and etcd."""
    with tempfile.TemporaryDirectory(prefix="quotaapi-bench-") as name:
        directory = Path(name)
        tokens = directory / "tokens.csv"
        tokens.touch(0o600)
        tokens.write_text(f'{TOKEN},bench,bench,"system:masters"\n')
        url, peer = (f"http://127.0.0.1:{_free_port()}" for _ in range(2))
        command = [
            *(etcd_binary(), f"--data-dir={directory / 'etcd'}", "--log-level=warn"),
            *(f"--listen-client-urls={url}", f"--advertise-client-urls={url}"),
            *(f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"),
            f"--initial-cluster=default={peer}",
        ]
        flags = ["--bind-address=127.0.0.1", f"--etcd-servers={url}", f"--token-auth-file={tokens}"]
        with _process(command, directory / "etcd.log", f"{url}/health") as pid:
            yield directory, flags, url, Process("etcd", pid)


@contextmanager
def _process(command: Sequence[str], log: Path, health_url: str) -> Iterator[int]:
    """Runs a program. Yields its process id as soon as `health_url` answers with success."""
    with (
        log.open("wb") as output,
        subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output) as child,
    ):
        try:
            deadline = time.monotonic() + _START_SECONDS
            while not _is_healthy(health_url):
                if child.poll() is not None or time.monotonic() > deadline:
                    raise BenchError(f"{command[0]} did not start:\n{log.read_text()[-4000:]}")
                time.sleep(0.2)
            yield child.pid
        finally:
            child.kill()


def _is_healthy(url: str) -> bool:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
    )
    opener.addheaders = [("Authorization", f"Bearer {TOKEN}")]
    try:
        with opener.open(url, timeout=5):
            return True
    except OSError:
        return False


def _free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])
