"""Someone else's site on another port of the loopback address."""

from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread


@contextmanager
def a_notebook() -> Iterator[tuple[int, list[str]]]:
    """Runs a tenant's site on another port, where `/to/URL` redirects. Yields the port, and all that it is sent."""
    received: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            received.append(f"{self.path}\n{self.headers}")
            _, redirects, target = self.path.partition("/to/")
            self.send_response(302 if redirects else 200)
            self.send_header("Location", target)
            self.send_header("Content-Type", "text/html")
            self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server.server_port, received
        finally:
            server.shutdown()
