"""Loopback ports for servers that tests start."""

import socket
import sys
import weakref


def reserved_port(owner: object = sys) -> int:
    """A port that no other process gets while `owner` exists, not even for an outgoing connection. So a
    server can be restarted on it. Servers bind it with SO_REUSEADDR. The default owner lasts as long as this process."""
    holder = bound()
    weakref.finalize(owner, holder.close)
    port: int = holder.getsockname()[1]
    return port


def bound(port: int = 0) -> socket.socket:
    """A socket that holds `port` (0: any). Connections are refused until it listens."""
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", port))
    return holder
