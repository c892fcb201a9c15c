"""An HTTP proxy that only supports CONNECT."""

from tests.helpers.network.balancer import Balancer


class TunnelProxy(Balancer):
    """Connects a client to the backends if it asks for `target`, such as `192.0.2.1:8443`.

    If `authorization` is set, the client must also send that value in a header.
    """

    target = ""
    authorization = ""

    def finish_request(self, request, client_address) -> None:
        head = ""
        with request.makefile("rb", buffering=0) as lines:
            while (line := lines.readline().decode()).strip():
                head += line
        if head.startswith(f"CONNECT {self.target} ") and self.authorization in head:
            request.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            super().finish_request(request, client_address)
