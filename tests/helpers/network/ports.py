"""Reserves loopback ports for the servers that tests start."""

import socket
import sys
import weakref


def reserved_port(owner: object = sys) -> int:
    """Reserves a free port for as long as `owner` exists, which by default is until this process exits.

    The system won't assign the port to another process, not even for an outgoing connection, so a server can
    be restarted on it. The server must bind it with SO_REUSEADDR.
    """
    holder = bound()
    weakref.finalize(owner, holder.close)
    port: int = holder.getsockname()[1]
    return port


def bound(port: int = 0) -> socket.socket:
    """Returns a socket bound to `port`, or to any free port if that is 0. It refuses connections until it listens."""
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", port))
    return holder
