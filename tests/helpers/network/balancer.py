"""A TCP load balancer that stands in for a Kubernetes Service."""

import select
import socket
import socketserver
import threading
from contextlib import suppress
from itertools import count
from weakref import WeakSet


class Balancer(socketserver.ThreadingTCPServer):
    """Distributes connections round-robin over loopback ports, skipping ports that refuse the connection.

    It runs in background threads until you call `close`.
    """

    daemon_threads = True
    request_queue_size = 1024

    def __init__(self, address: str = "127.0.0.1") -> None:
        super().__init__((address, 0), socketserver.BaseRequestHandler)
        self.port = self.server_address[1]
        self.backends: list[int] = []
        self._turns = count()
        self._clients: WeakSet[socket.socket] = WeakSet()
        self._lock = threading.Lock()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()

    def cut(self) -> None:
        """Ends all current connections."""
        with self._lock:
            for client in self._clients:
                with suppress(OSError):
                    client.shutdown(socket.SHUT_RDWR)

    def finish_request(self, request, client_address) -> None:
        with self._lock:
            self._clients.add(request)
        backends = self.backends
        turn = next(self._turns)
        for offset in range(len(backends)):
            port = backends[(turn + offset) % len(backends)]
            with socket.socket() as backend:
                if backend.connect_ex(("127.0.0.1", port)) == 0:
                    with suppress(OSError):
                        _relay(request, backend)
                    return


def _relay(one: socket.socket, other: socket.socket) -> None:
    peers = {one.fileno(): (one, other), other.fileno(): (other, one)}
    readable = select.poll()
    for side in (one, other):
        if side.family != socket.AF_UNIX:
            side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        readable.register(side, select.POLLIN)
    while True:
        for descriptor, _ in readable.poll():
            source, sink = peers[descriptor]
            if not (data := source.recv(1 << 16)):
                return
            sink.sendall(data)
