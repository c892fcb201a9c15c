"""Performs a TLS handshake in memory, without sockets."""

import ssl
from contextlib import suppress


def connect(
    asking: ssl.SSLContext, serving: ssl.SSLContext, session: ssl.SSLSession | None = None
) -> tuple[ssl.SSLObject, ssl.SSLObject]:
    """The client's end and the server's, after a request."""
    up = ssl.MemoryBIO()
    down = ssl.MemoryBIO()
    client = asking.wrap_bio(down, up, server_hostname="127.0.0.1", session=session)
    server = serving.wrap_bio(up, down, server_side=True)
    for end in (client, server) * 3:
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    client.write(b"request")
    assert server.read() == b"request"
    return client, server
