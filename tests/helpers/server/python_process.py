"""Starts Python programs for tests, without paying for their imports every time.

The tests start hundreds of servers, meters and commands, and each of them would spend a second of CPU time on
imports. So they are forked from a process that has already imported the code: see `fork_server.py`. A forked
program is still a process of its own. It handles signals, writes to its own files and exits as usual.

Forking hides missing imports and changes how much memory a program needs. A forked program also doesn't inherit the
test's signal handlers or working directory. So `tests/conftest.py` turns forking off for the tests that depend on
these. It is also off outside pytest, for example in the benchmarks.
"""

import os
import select
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import orjson

_ROOT = Path(__file__).resolve().parents[3]
_TIMEOUT_SECONDS = 120.0

# Each command has its own fork server, because importing a module also registers its Prometheus metrics.
_IMPORTS = {
    "serve": ("quotaapi.cli.serve.command", "quotaapi.kube.api_client", "admission.meter_pricing.program"),
    "meter": ("quotaapi.cli.meter.command",),
    "doctor": ("quotaapi.cli.doctor.command",),
    "join": ("quotaapi.cli.join.command",),
    "ui": ("quotaapi.cli.ui_server",),
    "quotaapi.cli.kubectl_quota": (
        "quotaapi.cli.kubectl_quota.commands",
        "quotaapi.console.plugin.why.file_review",
        "admission.charged_kinds",
    ),
    "unregister": ("quotaapi.cli.register.command",),
    "register": ("quotaapi.cli.register.command",),
}


class ForkedProcess:
    """A program that a fork server has started. Its methods behave like those of `subprocess.Popen`."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._code: int | None = None
        connection.settimeout(_TIMEOUT_SECONDS)
        self.pid = self._read_number()

    def poll(self) -> int | None:
        try:
            return self.wait(0)
        except subprocess.TimeoutExpired:
            return None

    def wait(self, timeout: float) -> int:
        if self._code is None:
            waiting = select.poll()
            waiting.register(self._connection, select.POLLIN)
            if not waiting.poll(timeout * 1000):
                raise subprocess.TimeoutExpired(f"process {self.pid}", timeout)
            with self._connection:
                self._code = self._read_number()
        return self._code

    def send_signal(self, signum: int) -> None:
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, signum)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)

    def _read_number(self) -> int:
        # Without a buffer, this doesn't consume the next line, for which `wait` polls.
        with self._connection.makefile("rb", buffering=0) as lines:
            return int(lines.readline())


Process = ForkedProcess | subprocess.Popen[bytes]


class _ForkServer:
    def __init__(self, modules: Sequence[str]) -> None:
        self._requests, theirs = socket.socketpair()
        with theirs:
            command = [sys.executable, "-m", "tests.helpers.server.fork_server", *modules]
            self._process = subprocess.Popen(command, cwd=_ROOT, stdin=theirs.fileno(), stdout=subprocess.DEVNULL)

    def start(self, arguments: Sequence[str], environment: Mapping[str, str], streams: Sequence[int]) -> ForkedProcess:
        ours, theirs = socket.socketpair()
        with theirs:
            socket.send_fds(self._requests, [b"."], [theirs.fileno(), *streams])
        request = {"arguments": list(map(str, arguments)), "environment": dict(environment)}
        ours.sendall(orjson.dumps(request) + b"\n")
        return ForkedProcess(ours)

    def stop(self) -> None:
        self._requests.close()
        self._process.wait(_TIMEOUT_SECONDS)


class Launcher:
    """Starts Python programs in the repository's root directory. It forks them while `forks` is true."""

    def __init__(self) -> None:
        self.forks = False
        self._servers: dict[Sequence[str], _ForkServer] = {}
        self._lock = threading.Lock()

    def start(
        self,
        arguments: Sequence[str],
        stdout: int,
        stderr: int,
        *,
        stdin: str = "",
        environment: Mapping[str, str] = os.environ,
    ) -> Process:
        """Starts `python ARGUMENTS`. The caller must end the process and wait for it.

        `stdout` and `stderr` are file descriptors, and `stdin` is the text that the program can read.
        """
        with tempfile.TemporaryFile() as to_read:
            to_read.write(stdin.encode())
            to_read.seek(0)
            if server := self._fork_server(arguments):
                return server.start(arguments[1:], environment, (to_read.fileno(), stdout, stderr))
            return subprocess.Popen(
                [sys.executable, *arguments], cwd=_ROOT, env=environment, stdin=to_read, stdout=stdout, stderr=stderr
            )

    def _fork_server(self, arguments: Sequence[str]) -> _ForkServer | None:
        command = next((word for word in arguments if word in _IMPORTS), None)
        # A program that is passed with `-c` may have to change a module before others import it.
        if not self.forks or command is None or arguments[0] != "-m":
            return None
        modules = _IMPORTS[command]
        with self._lock:
            if modules not in self._servers:
                self._servers[modules] = _ForkServer(modules)
            return self._servers[modules]

    def run(
        self, *arguments: str, stdin: str = "", environment: Mapping[str, str] = os.environ
    ) -> subprocess.CompletedProcess[str]:
        """Runs `python ARGUMENTS` until it exits. After two minutes, kills it and raises `TimeoutExpired`."""
        with tempfile.TemporaryFile() as stdout, tempfile.TemporaryFile() as stderr:
            process = self.start(arguments, stdout.fileno(), stderr.fileno(), stdin=stdin, environment=environment)
            try:
                code = process.wait(_TIMEOUT_SECONDS)
            finally:
                process.kill()
                process.wait(_TIMEOUT_SECONDS)
            stdout.seek(0)
            stderr.seek(0)
            return subprocess.CompletedProcess(arguments, code, stdout.read().decode(), stderr.read().decode())

    @contextmanager
    def running(self, *arguments: str, stderr: int = 2) -> Iterator[None]:
        """Runs `python ARGUMENTS` meanwhile, and then stops it with SIGTERM. `stderr` is a file descriptor."""
        process = self.start(arguments, 1, stderr)
        try:
            yield
        finally:
            process.terminate()
            process.wait(_TIMEOUT_SECONDS)

    def close(self) -> None:
        """Stops the fork servers."""
        while self._servers:
            self._servers.popitem()[1].stop()


python = Launcher()
