"""Runs `quotaapi meter` as a subprocess."""

import resource
import signal
import ssl
import subprocess
import time
from collections.abc import Sequence
from contextlib import closing
from http.client import HTTPSConnection
from pathlib import Path

from apis.garden.v1beta1.metering.meteredcluster import DEFAULT_NAME
from tests.helpers.network.ports import reserved_port
from tests.helpers.server.process import READY_SECONDS, STOP_SECONDS
from tests.helpers.server.python_process import Process, python

COMMAND = ("-m", "quotaapi", "meter")


def run_meter(*arguments: str) -> subprocess.CompletedProcess[str]:
    """Runs a `quotaapi meter` command that exits by itself, and returns the result."""
    return python.run(*COMMAND, *arguments)


def cluster_in(arguments: Sequence[str]) -> str:
    """Returns the name of the MeteredCluster that a meter with these arguments needs."""
    names = [argument.removeprefix("--cluster=") for argument in arguments if argument.startswith("--cluster=")]
    return names[-1] if names else DEFAULT_NAME


class MeterProcess:
    """One replica of the meter. After `stop` or `kill9`, `start` runs it again on the same loopback port."""

    def __init__(self, log_path: Path, arguments: Sequence[str] = ()) -> None:
        self.port = reserved_port(self)
        self.arguments = [*arguments]
        self._log_path = log_path
        self._process: Process | None = None

    @property
    def pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    @property
    def resident_bytes(self) -> int:
        pages = int(Path(f"/proc/{self.pid}/statm").read_text().split()[1])
        return pages * resource.getpagesize()

    def log(self) -> str:
        return self._log_path.read_text(errors="replace")

    def start(self) -> None:
        self.launch()
        self.wait_ready()

    def launch(self) -> None:
        assert self._process is None, "it runs already"
        command = [*COMMAND, f"--listen=127.0.0.1:{self.port}", *self.arguments]
        with self._log_path.open("ab") as log:
            self._process = python.start(command, log.fileno(), log.fileno())

    def wait_ready(self) -> None:
        deadline = time.monotonic() + 3 * READY_SECONDS  # Several replicas may start at once.
        while not self.is_ready():
            runs = self._process is not None and self._process.poll() is None
            assert runs, f"the meter has ended; its log:\n{self.log()}"
            assert time.monotonic() < deadline, f"the meter is not ready; its log:\n{self.log()}"
            time.sleep(0.1)  # There is no event to wait for in another process.

    def is_ready(self) -> bool:
        try:
            return self.request("GET", "/readyz")[0] == 200
        except OSError:
            return False

    def request(self, method: str, path: str, body: bytes | None = None) -> tuple[int, str]:
        """Sends a request without credentials, as any pod could, and returns the status code and the body."""
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname = False
        tls.verify_mode = ssl.CERT_NONE
        with closing(HTTPSConnection("127.0.0.1", self.port, timeout=30, context=tls)) as client:
            client.request(method, path, body, {"Content-Type": "application/json"})
            response = client.getresponse()
            return response.status, response.read().decode()

    def pause(self) -> None:
        self._signal(signal.SIGSTOP)

    def resume(self) -> None:
        self._signal(signal.SIGCONT)

    def stop(self) -> int:
        """Sends SIGTERM, and returns the exit code."""
        return self._end(signal.SIGTERM)

    def kill9(self) -> None:
        self._end(signal.SIGKILL)

    def _signal(self, signum: signal.Signals) -> None:
        assert self._process is not None
        self._process.send_signal(signum)

    def _end(self, signum: signal.Signals) -> int:
        if self._process is None:
            return 0
        self._signal(signum)
        code = self._process.wait(2 * STOP_SECONDS)
        self._process = None
        return code
