"""A real etcd for tests, on free loopback ports and with its own data directory."""

import os
import signal
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Mapping
from pathlib import Path

from storage.etcd.releases import Binary, Version, find_binary, installed_binaries, loses_writes
from tests.harness.ports import reserved_port

_START_SECONDS = 20.0


def binaries() -> Mapping[str, str]:
    """Returns the path of one installed etcd for each minor release, by name.

    The order is that of the PATH, except that releases that can lose writes come last. Tests that
    need only one take the first. In CI that is the etcd of the container image.
    """
    installed = sorted(installed_binaries(os.environ), key=lambda each: loses_writes(each.version))
    chosen: dict[Version, Binary] = {}
    for each in installed:
        chosen.setdefault(each.version[:2], each)
    return {f"etcd-{'.'.join(map(str, each.version))}": str(each.path) for each in chosen.values()}


BINARIES = binaries()
DURABLE = [
    name
    for name, path in BINARIES.items()
    if not loses_writes(find_binary({"QUOTAAPI_ETCD": path}).version)
]


class EtcdProcess:
    """Call `start`, and always `stop`. A second `start` uses the same ports and data."""

    def __init__(
        self,
        directory: Path,
        *,
        binary: str = "",
        max_txn_ops: int = 128,
        arguments: tuple[str, ...] = (),
    ) -> None:
        self._directory = directory
        self.binary = binary or next(iter(BINARIES.values()))
        self._port, self._peer_port = reserved_port(self), reserved_port(self)
        self._arguments = (f"--max-txn-ops={max_txn_ops}", *arguments)
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def endpoint(self) -> str:
        return f"http://127.0.0.1:{self._port}"

    @property
    def port(self) -> int:
        return self._port

    @property
    def pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    @property
    def data_directory(self) -> Path:
        return self._directory / "data"

    @property
    def peer_url(self) -> str:
        return f"http://127.0.0.1:{self._peer_port}"

    @property
    def tool(self) -> str:
        """The etcdctl of the same release."""
        return str(Path(self.binary).with_name("etcdctl"))

    def start(self) -> None:
        self.launch()
        self.wait_until_healthy()

    def launch(self) -> None:
        peer = self.peer_url
        self._directory.mkdir(parents=True, exist_ok=True)
        with (self._directory / "log").open("ab") as log:
            self._process = subprocess.Popen(
                [
                    self.binary,
                    "--name=test",
                    f"--data-dir={self.data_directory}",
                    f"--listen-client-urls={self.endpoint}",
                    f"--advertise-client-urls={self.endpoint}",
                    f"--listen-peer-urls={peer}",
                    f"--initial-advertise-peer-urls={peer}",
                    f"--initial-cluster=test={peer}",
                    "--log-level=warn",
                    # A single member need not wait for others before it becomes leader. With
                    # a heartbeat of 10 ms, each idle etcd would take 2% of a core.
                    "--heartbeat-interval=50",
                    "--election-timeout=250",
                    *self._arguments,
                ],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def wait_until_healthy(self) -> None:
        until = time.monotonic() + _START_SECONDS
        request = urllib.request.Request(f"{self.endpoint}/v3/kv/range", data=b'{"key":"AA=="}')
        while True:
            assert self._process is not None
            assert self._process.poll() is None, "etcd ended at start"
            try:
                with urllib.request.urlopen(request, timeout=1):
                    return
            except (urllib.error.URLError, OSError):
                assert time.monotonic() < until, "etcd does not answer"
                time.sleep(0.02)

    def kill(self) -> None:
        """Simulate a crash with SIGKILL."""
        assert self._process is not None
        self._process.kill()
        self._process.wait()

    def terminate(self) -> None:
        """Stop the process in good order with SIGTERM, as kubelet does."""
        assert self._process is not None
        self._process.terminate()
        self._process.wait()

    def pause(self) -> None:
        """Stop the process with SIGSTOP. Its connections stay open."""
        assert self._process is not None
        self._process.send_signal(signal.SIGSTOP)
        # Until one thread has taken the signal, the others still answer.
        os.waitpid(self._process.pid, os.WUNTRACED)

    def resume(self) -> None:
        assert self._process is not None
        self._process.send_signal(signal.SIGCONT)

    def resume_if_paused(self) -> None:
        """For clean-up after a failed test."""
        if self._process is not None and self._process.poll() is None:
            self.resume()

    def stop(self) -> None:
        """Uses SIGKILL, because the data are no longer needed."""
        if self._process is not None and self._process.poll() is None:
            self.kill()
