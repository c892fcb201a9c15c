"""A process that imports some modules once, and then forks a child for each Python program that it is asked to run.

Run it as `python -m tests.helpers.server.fork_server MODULE...`, with a Unix socket as its standard input. It exits
when that socket is closed. `python_process.py` is its client, and explains why it exists.

A request is one byte with four file descriptors attached: a connection, and the program's three standard streams.
The client sends the program's arguments and environment over the connection. It then receives the program's process
id and, once the program has ended, its exit code. Each of these three messages is one line of JSON.
"""

import gc
import os
import runpy
import signal
import socket
import sys
from collections.abc import Sequence
from importlib import import_module

import orjson


def _serve() -> Sequence[int] | None:
    """Forks for each request. Returns the request's file descriptors in the child, and None in the server."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # The kernel then removes children that have ended.
    with socket.socket(fileno=os.dup(0)) as requests:
        while descriptors := socket.recv_fds(requests, 1, 4)[1]:
            if os.fork() == 0:
                signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                return descriptors
            for descriptor in descriptors:
                os.close(descriptor)
    return None


def _fork_program(connection: int, *streams: int) -> list[str]:
    """Forks again, and returns the program's arguments in the new process.

    The calling process stays behind to report the exit code, because only a parent can learn that.
    """
    with socket.socket(fileno=connection) as client, client.makefile("rw") as lines:
        request = orjson.loads(lines.readline())
        if pid := os.fork():
            try:
                for stream in streams:
                    os.close(stream)
                print(pid, file=lines, flush=True)
                print(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]), file=lines, flush=True)
            finally:
                os._exit(0)
    for target, source in enumerate(streams):
        os.dup2(source, target)
        os.close(source)
    os.environ.clear()
    os.environ.update(request["environment"])
    return list(request["arguments"])


def main(modules: Sequence[str]) -> None:
    for module in modules:
        import_module(module)
    # Otherwise, the first garbage collection in each child would copy all of the shared memory.
    gc.freeze()
    if descriptors := _serve():
        sys.argv = _fork_program(*descriptors)
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    main(sys.argv[1:])
