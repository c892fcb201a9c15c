"""Starts the servers to be measured. Each listens on the loopback interface and has its own etcd."""

import json  # noqa: TID251 -- a comparison must not depend on this checkout's codec
import os
import re
import shutil
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.request
from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

from hack.bench.workloads import CUSTOM_SHOOTS, SHOOTS, Object, Workload
from tests.helpers.network.pki import Authority
from tests.helpers.network.ports import reserved_port

TOKEN = "bench-token"  # noqa: S105 -- for temporary servers on loopback
KUBERNETES_VERSION = "1.34.3"
_START_SECONDS = 120
_VERIFY_SECONDS = 600
_CERTIFICATE_LIFETIME = timedelta(days=90)
"""The trial program's server is up to two months ahead."""

AS_IN_THE_IMAGE = {"MALLOC_MMAP_THRESHOLD_": "262144", "MALLOC_TRIM_THRESHOLD_": "8388608"}


class BenchError(Exception):
    """A measurement could not be taken, or a server misbehaved."""


@dataclass(frozen=True, slots=True)
class Process:
    """A running process whose memory and CPU time can be measured. The methods only work on Linux."""

    name: str
    pid: int

    def resident_mb(self) -> float:
        """Returns the resident memory in units of 10**6 bytes."""
        pages = int(Path(f"/proc/{self.pid}/statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE") / 1e6

    def peak_resident_mb(self) -> float:
        """Returns the peak resident memory of the process so far, in MB."""
        return self._status_mb("VmHWM")

    def reset_peak(self) -> None:
        """Lowers the recorded peak to the current resident memory."""
        Path(f"/proc/{self.pid}/clear_refs").write_text("5")

    def anonymous_mb(self) -> float:
        """Returns the resident memory in MB, excluding mapped files, whose pages the kernel can reclaim."""
        return self._status_mb("RssAnon")

    def _status_mb(self, field: str) -> float:
        (kib,) = re.findall(rf"{field}:\s*(\d+)", Path(f"/proc/{self.pid}/status").read_text())
        return int(kib) * 1024 / 1e6

    def cpu_seconds(self) -> float:
        """Returns the CPU time that all threads of the process have spent in user and kernel mode."""
        user, kernel = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()[11:13]
        return (int(user) + int(kernel)) / os.sysconf("SC_CLK_TCK")


@dataclass(frozen=True, slots=True)
class Etcd(Process):
    """A running etcd. `directory` is a temporary directory, in which etcd's clients can keep their files too."""

    url: str
    directory: Path


@dataclass(frozen=True, slots=True)
class Server(Process):
    """A running API server. `directory` contains its certificates."""

    url: str
    directory: Path
    etcd: Etcd
    workloads: Sequence[Workload]
    verify_command: Sequence[str] = ()
    """The command that verifies the server's usage records (the ledgers). It is empty for kube-apiserver."""

    @property
    def shoots(self) -> Workload:
        """The workload whose objects are also read, listed and watched."""
        return self.workloads[0]

    @property
    def is_quotaapi(self) -> bool:
        return bool(self.verify_command)

    def verify(self) -> None:
        """Checks that the recorded usage of every quota was exact at every etcd revision.

        Raises BenchError if it wasn't.
        """
        done = subprocess.run(self.verify_command, capture_output=True, text=True, timeout=_VERIFY_SECONDS, check=False)
        if done.returncode:
            raise BenchError(f"the verification of {self.name} failed:\n{done.stdout}{done.stderr}")


@contextmanager
def quotaapi(
    name: str, checkout: Path, namespaces: Sequence[Object] = (), workload: Workload = SHOOTS
) -> Iterator[Server]:
    """Runs a stand-alone quotaapi server from a checkout, which must contain a .venv.

    `namespaces` are Namespace manifests from which the server learns the namespaces' labels.
    """
    with etcd() as store, quotaapi_on(store, name, checkout, namespaces, workload) as server:
        yield server


@contextmanager
def quotaapi_on(
    store: Etcd,
    name: str,
    checkout: Path,
    namespaces: Sequence[Object] = (),
    workload: Workload = SHOOTS,
    flags: Sequence[str] = (),
    environment: Mapping[str, str] | None = None,
) -> Iterator[Server]:
    """Runs a stand-alone quotaapi server on an etcd that is already running, with additional command-line `flags`."""
    program = str(checkout / ".venv/bin/quotaapi")
    directory = store.directory
    port = reserved_port()
    url = f"https://127.0.0.1:{port}"
    command = [
        *(program, "serve", "--stand-alone", *_shared_flags(store), *flags),
        *(f"--secure-port={port}", f"--data-dir={directory / 'server'}"),
    ]
    if namespaces:
        manifests = directory / "manifests"
        manifests.mkdir(exist_ok=True)
        (manifests / "namespaces.yaml").write_text("\n---\n".join(map(json.dumps, namespaces)))
        command.append(f"--admission-manifests-dir={manifests}")
    with process(command, directory / "server.log", f"{url}/readyz", environment) as pid:
        verify = verify_command(program, store)
        yield Server(name, pid, url, directory / "server", store, [workload], verify)


def verify_command(program: str, store: Etcd) -> Sequence[str]:
    return (program, "verify", "--check-limits", f"--etcd-servers={store.url}")


@contextmanager
def kube_apiserver(workloads: Sequence[Workload] = (CUSTOM_SHOOTS,)) -> Iterator[Server]:
    """Runs a kube-apiserver with its default admission plugins and no controllers."""
    with etcd() as store:
        directory = store.directory
        port = reserved_port()
        url = f"https://127.0.0.1:{port}"
        proxies = Authority(directory, "proxies", valid=_CERTIFICATE_LIFETIME)
        proxy = proxies.client("front-proxy-client", valid=_CERTIFICATE_LIFETIME)
        signer = proxies.client("service-accounts")
        command = [
            *(str(kube_apiserver_binary()), *_shared_flags(store)),
            *(f"--secure-port={port}", f"--cert-dir={directory / 'server'}"),
            *("--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"),
            *("--authorization-mode=RBAC", "--service-cluster-ip-range=10.0.0.0/24"),
            "--request-timeout=15m",  # Large bills give way to a burst of creates, and can then take minutes.
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={signer.cert}",
            f"--service-account-signing-key-file={signer.key}",
            *(f"--proxy-client-cert-file={proxy.cert}", f"--proxy-client-key-file={proxy.key}"),
            f"--requestheader-client-ca-file={proxies.path}",
            "--requestheader-allowed-names=front-proxy-client",
            "--requestheader-username-headers=X-Remote-User",
            "--requestheader-group-headers=X-Remote-Group",
            "--requestheader-extra-headers-prefix=X-Remote-Extra-",
        ]
        with process(command, directory / "server.log", f"{url}/readyz") as pid:
            yield Server("kube-apiserver", pid, url, directory / "server", store, workloads)


@contextmanager
def idle_webhook(cluster: Server) -> Iterator[tuple[Process, Object]]:
    """Runs a webhook that admits every request, and yields its process and its `clientConfig`.

    The webhook reuses kube-apiserver's serving certificate.
    """
    port = reserved_port()
    certificate = cluster.directory / "apiserver.crt"
    script = Path(__file__).with_name("idle_webhook.py")
    url = f"https://127.0.0.1:{port}"
    files = map(str, (certificate, certificate.with_suffix(".key")))
    command = [sys.executable, str(script), str(port), *files]
    with process(command, cluster.directory / "webhook.log", url) as pid:
        bundle = b64encode(certificate.read_bytes()).decode()
        yield Process("webhook", pid), {"url": url, "caBundle": bundle}


def kube_apiserver_binary() -> Path:
    """Returns the path of kube-apiserver in KUBE_BIN.

    If that isn't set, conda-forge's build is installed on first use.
    """
    if directory := os.environ.get("KUBE_BIN"):
        return Path(directory, "kube-apiserver")
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    prefix = cache / "quotaapi" / f"kubernetes-{KUBERNETES_VERSION}"
    binary = prefix / "bin/kube-apiserver"
    if not binary.exists():
        if shutil.which("micromamba") is None:
            raise BenchError("set KUBE_BIN to a directory with kube-apiserver, or install micromamba")
        # The end-to-end tests share this prefix, and they need the client too.
        packages = [f"kubernetes-{part}={KUBERNETES_VERSION}" for part in ("server", "client")]
        create = ["micromamba", "create", "--quiet", "--yes", "--channel", "conda-forge"]
        subprocess.run([*create, "--prefix", str(prefix), *packages], check=True)
    return binary


def etcd_binary() -> str:
    """Returns the path of etcd. It tries QUOTAAPI_ETCD first, then the system's directories, and then the PATH."""
    found = (
        os.environ.get("QUOTAAPI_ETCD") or shutil.which("etcd", path="/usr/local/bin:/usr/bin") or shutil.which("etcd")
    )
    if found is None:
        raise BenchError("etcd is not installed (Debian: apt-get install etcd-server)")
    return found


@contextmanager
def etcd(
    flags: Sequence[str] = (), environment: Mapping[str, str] | None = None, data: Path | None = None
) -> Iterator[Etcd]:
    """Runs an etcd in a temporary directory. It starts with a copy of the data directory `data`, if there is one."""
    with tempfile.TemporaryDirectory(prefix="quotaapi-bench-") as name:
        directory = Path(name)
        if data:
            shutil.copytree(data, directory / "etcd")
        url, peer = (f"http://127.0.0.1:{reserved_port()}" for _ in range(2))
        command = [
            *(etcd_binary(), f"--data-dir={directory / 'etcd'}", "--log-level=warn"),
            *(f"--listen-client-urls={url}", f"--advertise-client-urls={url}"),
            *(f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"),
            f"--initial-cluster=default={peer}",
            *flags,
        ]
        with process(command, directory / "etcd.log", f"{url}/health", environment) as pid:
            yield Etcd("etcd", pid, url, directory)


def _shared_flags(store: Etcd) -> list[str]:
    """Returns the flags that kube-apiserver and a stand-alone quotaapi have in common."""
    tokens = store.directory / "tokens.csv"
    tokens.touch(0o600)
    tokens.write_text(f'{TOKEN},bench,bench,"system:masters"\n')
    return ["--bind-address=127.0.0.1", f"--etcd-servers={store.url}", f"--token-auth-file={tokens}"]


def cpu_seconds_of(command: Sequence[str]) -> float:
    """Runs a program to its end, and returns its CPU time. Raises ChildProcessError if it fails."""
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as child:
        _, status, usage = os.wait4(child.pid, 0)
    if status:
        raise ChildProcessError(f"exit code {os.waitstatus_to_exitcode(status)}")
    return usage.ru_utime + usage.ru_stime


@contextmanager
def process(
    command: Sequence[str], log: Path, health_url: str, environment: Mapping[str, str] | None = None
) -> Iterator[int]:
    """Runs a program, and yields its process ID as soon as a request to `health_url` succeeds."""
    variables = {**os.environ, **AS_IN_THE_IMAGE, **(environment or {})}
    with (
        log.open("wb") as output,
        subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=variables) as child,
    ):
        try:
            deadline = time.monotonic() + _START_SECONDS
            while not is_healthy(health_url):
                if child.poll() is not None or time.monotonic() > deadline:
                    raise BenchError(f"{command[0]} did not start:\n{log.read_text()[-4000:]}")
                time.sleep(0.2)
            yield child.pid
        finally:
            child.kill()


def is_healthy(url: str, timeout_seconds: float = 5) -> bool:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    opener.addheaders = [("Authorization", f"Bearer {TOKEN}")]
    try:
        with opener.open(url, timeout=timeout_seconds):
            return True
    except OSError:
        return False
