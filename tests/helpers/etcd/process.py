"""Runs a real etcd for tests, on free loopback ports and with its own data directory."""

import os
import signal
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Mapping
from pathlib import Path

from storage.etcd.releases import Binary, Version, find_binary, installed_binaries, loses_writes
from tests.helpers.network.ports import reserved_port

_START_SECONDS = 20.0


def binaries() -> Mapping[str, str]:
    """Returns the paths of the installed etcd binaries by name, with one binary for each minor release.

    They are in PATH order, except that releases that can lose writes come last. Tests that need only one etcd
    use the first. In CI, that is the etcd from the container image.
    """
    installed = sorted(installed_binaries(os.environ), key=lambda binary: loses_writes(binary.version))
    chosen: dict[Version, Binary] = {}
    for binary in installed:
        chosen.setdefault(binary.version[:2], binary)
    return {f"etcd-{'.'.join(map(str, binary.version))}": str(binary.path) for binary in chosen.values()}


BINARIES = binaries()
DURABLE = [name for name, path in BINARIES.items() if not loses_writes(find_binary({"QUOTAAPI_ETCD": path}).version)]


class EtcdProcess:
    """An etcd process. Call `start` to run it, and always call `stop` afterwards.

    If you start it again, it uses the same ports and data.
    """

    def __init__(
        self, directory: Path, *, binary: str = "", max_txn_ops: int = 128, arguments: tuple[str, ...] = ()
    ) -> None:
        self._directory = directory
        self.binary = binary or next(iter(BINARIES.values()))
        self._port = reserved_port(self)
        self._peer_port = reserved_port(self)
        self.arguments = (f"--max-txn-ops={max_txn_ops}", *arguments)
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
        """The path of the etcdctl binary from the same release."""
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
                    # Short timeouts let a single member become the leader quickly. They aren't even shorter
                    # because, with a heartbeat of 10 ms, each idle etcd would use 2% of a core.
                    "--heartbeat-interval=50",
                    "--election-timeout=250",
                    *self.arguments,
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
                with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=1):
                    return
            except urllib.error.URLError, OSError:
                assert time.monotonic() < until, "etcd does not answer"
                time.sleep(0.02)

    def kill(self) -> None:
        """Simulates a crash by sending SIGKILL."""
        assert self._process is not None
        self._process.kill()
        self._process.wait()

    def terminate(self) -> None:
        """Shuts etcd down gracefully with SIGTERM, as the kubelet does."""
        assert self._process is not None
        self._process.terminate()
        self._process.wait()

    def pause(self) -> None:
        """Freezes the process with SIGSTOP. Its connections stay open."""
        assert self._process is not None
        self._process.send_signal(signal.SIGSTOP)
        # Wait until the process has really stopped. Its threads keep responding until one of them handles the
        # signal.
        os.waitpid(self._process.pid, os.WUNTRACED)

    def resume(self) -> None:
        assert self._process is not None
        self._process.send_signal(signal.SIGCONT)

    def resume_if_paused(self) -> None:
        """Resumes the process if it is still alive. Use this to clean up after a failed test."""
        if self._process is not None and self._process.poll() is None:
            self.resume()

    def stop(self) -> None:
        """Kills the process if it is running. There is no graceful shutdown, because the data is no longer needed."""
        if self._process is not None and self._process.poll() is None:
            self.kill()
