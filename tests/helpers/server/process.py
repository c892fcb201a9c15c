"""Runs a complete quota server as a subprocess."""

import os
import re
import signal
import ssl
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from types import TracebackType
from typing import Any

import aiohttp
import requests

from tests.helpers.network.ports import reserved_port
from tests.helpers.server.python_process import Process, python

ROOT = Path(__file__).resolve().parents[3]
GROUP_PATH = "/apis/garden.sapcloud.io/v1beta1"
PROGRAM = ("-m", "quotaapi")
READY_SECONDS = 60.0
STOP_SECONDS = 20.0


class ServerProcess:
    """Runs `python -m quotaapi serve` on a free loopback port, with its own data directory.

    Use it as a context manager, so that the process is always stopped. After `kill9` or `stop`, `start` runs
    it again with the same port and data.
    """

    def __init__(
        self,
        data_dir: Path,
        *,
        etcd_servers: str = "",
        tokens: Mapping[str, str] | None = None,
        arguments: Sequence[str] = (),
        environment: Mapping[str, str] | None = None,
        program: Sequence[str] = PROGRAM,
    ) -> None:
        """Configures the server without starting it.

        `tokens` maps bearer tokens to user names, and all of these users belong to system:masters.
        `environment` contains additional environment variables. `program` contains the Python arguments that
        select the program to run, which must accept quotaapi's command line.
        """
        self.data_dir = data_dir
        self.etcd_servers = etcd_servers
        self.port = reserved_port(self)
        self.log_path = data_dir.with_name(data_dir.name + ".log")
        self._program = program
        self.arguments = [*arguments]
        self._environment = {**os.environ, **(environment or {})}
        if etcd_servers:
            self.arguments += ["--etcd-servers", etcd_servers]
        if tokens:
            token_file = data_dir.with_name(data_dir.name + ".tokens.csv")
            token_file.write_text(
                "".join(f'{token},{user},{user},"system:masters"\n' for token, user in tokens.items())
            )
            token_file.chmod(0o600)
            self.arguments += ["--token-auth-file", str(token_file)]
        if "--kubeconfig" not in self.arguments:
            # If the tests run in a pod, the server must not connect to that cluster.
            self.arguments.append("--stand-alone")
        self._process: Process | None = None

    def __enter__(self) -> ServerProcess:
        self.start()
        return self

    def __exit__(
        self, _type: type[BaseException] | None, _error: BaseException | None, _traceback: TracebackType | None
    ) -> None:
        self.stop()

    @property
    def url(self) -> str:
        return f"https://127.0.0.1:{self.port}"

    @property
    def pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    def log(self) -> str:
        return self.log_path.read_text(errors="replace") if self.log_path.exists() else ""

    def start(self) -> None:
        """Starts the server and waits until it is ready.

        On a timeout, it raises an error that includes the server's log.
        """
        assert self._process is None, "it runs already"
        self.launch()
        try:
            self.wait_ready()
        except BaseException:
            self.kill9()
            raise

    def launch(self) -> None:
        """Starts the process without waiting for it to become ready."""
        command = [
            *(*self._program, "serve"),
            *("--bind-address", "127.0.0.1", "--secure-port", str(self.port)),
            *("--data-dir", str(self.data_dir), *self.arguments),
        ]
        with self.log_path.open("ab") as log:
            self._process = python.start(command, log.fileno(), log.fileno(), environment=self._environment)

    def wait_ready(self, seconds: float = READY_SECONDS) -> None:
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            assert self._process is not None
            if self._process.poll() is not None:
                break
            if self.is_ready():
                return
            time.sleep(0.05)  # There is no event to wait for in another process.
        raise AssertionError(f"the server is not ready after {seconds} s; its log:\n{self.log()}")

    def is_ready(self) -> bool:
        authority = self.data_dir / "ca.crt"
        if not authority.exists():
            return False
        try:
            with requests.Session() as session:
                session.trust_env = False
                answer = session.get(f"{self.url}/readyz", verify=str(authority), timeout=2)
        except requests.RequestException, OSError:  # OSError: ca.crt is still being written.
            return False
        return answer.status_code == 200

    def kill9(self) -> None:
        """Simulates a crash by sending SIGKILL."""
        process = self._process
        self._process = None
        if process is not None:
            process.kill()
            process.wait(STOP_SECONDS)

    def stop(self) -> int:
        """Stops the server with SIGTERM, and returns its exit code."""
        return self.end(signal.SIGTERM)

    def end(self, signum: signal.Signals) -> int:
        """Sends a signal and returns the exit code.

        If the process doesn't exit in time, it is killed and the test fails.
        """
        process = self._process
        self._process = None
        if process is None:
            return 0
        process.send_signal(signum)
        try:
            return process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait(STOP_SECONDS)
            raise AssertionError(f"{signum.name} did not end it; its log:\n{self.log()}") from None

    def ssl_context(self, *, admin: bool = True) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=str(self.data_dir / "ca.crt"))
        if admin:
            context.load_cert_chain(self.data_dir / "admin.crt", self.data_dir / "admin.key")
        return context

    def client(self, *, connections: int = 100) -> aiohttp.ClientSession:
        """Returns a session that is authenticated as the admin and takes server-relative paths.

        Use it in `async with`.
        """
        return aiohttp.ClientSession(
            self.url,
            connector=aiohttp.TCPConnector(ssl=self.ssl_context(), limit=connections),
            timeout=aiohttp.ClientTimeout(total=60),
        )

    def request(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        headers: Mapping[str, str] | None = None,
        data: bytes | None = None,
    ) -> requests.Response:
        """Sends one request as the admin user. Relative paths start at the API group version."""
        where = path if path.startswith("/") else f"{GROUP_PATH}/{path}"
        with requests.Session() as session:
            session.trust_env = False  # Ignore proxies and CAs from the environment.
            session.verify = str(self.data_dir / "ca.crt")
            session.cert = (str(self.data_dir / "admin.crt"), str(self.data_dir / "admin.key"))
            return session.request(
                method, self.url + where, json=body, data=data, headers=dict(headers or {}), timeout=60
            )


def peak_bytes(pid: int) -> int:
    found = re.search(r"VmHWM:\s*(\d+) kB", Path(f"/proc/{pid}/status").read_text())
    assert found is not None
    return int(found[1]) * 1024


@contextmanager
def paused(pid: int) -> Iterator[None]:
    """Stops a process. Its connections stay open but silent, like those of a dead node."""
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)
