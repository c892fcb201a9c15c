"""Lets a server listen on IPv4 and IPv6 at once, so that the same options work in every kind of cluster."""

import os
import socket
from ipaddress import IPv6Address, ip_address
from typing import Final

ALL_ADDRESSES: Final = "::"
"""The address that means "listen on all IPv6 and IPv4 addresses". On a host without IPv6, only IPv4 is used."""


def bound_socket(address: str, port: int) -> socket.socket:
    """Returns a TCP socket that is bound to an address, but doesn't listen yet. Raises OSError."""
    if address == ALL_ADDRESSES and not socket.has_dualstack_ipv6():
        address = "0.0.0.0"  # noqa: S104 -- the caller asked for all addresses
    is_ipv6 = ":" in address
    bound = socket.socket(socket.AF_INET6 if is_ipv6 else socket.AF_INET)
    try:
        if os.name == "posix":  # On Windows, this option would allow binding to a port that is in use.
            bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if address == ALL_ADDRESSES:
            bound.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        bound.bind((address, port))
    except OSError as error:
        bound.close()
        location = f"[{address}]:{port}" if is_ipv6 else f"{address}:{port}"
        raise OSError(error.errno, error.strerror, location) from None
    return bound


def client_address(peer: str | None) -> str:
    """Returns a client's IP address.

    An IPv4-mapped address such as `::ffff:10.0.0.1` is converted to `10.0.0.1`.

    A socket that listens on both IPv4 and IPv6 reports IPv4 clients in the mapped form.
    """
    if not peer or not peer.startswith("::ffff:"):
        return peer or ""
    address = ip_address(peer)
    return str(address.ipv4_mapped or address) if isinstance(address, IPv6Address) else peer
