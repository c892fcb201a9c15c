"""A server that listens on all addresses accepts IPv4 clients, with or without IPv6 on its host."""

import socket

import pytest

from quotaapi.https.addresses import ALL_ADDRESSES, bound_socket, client_address


def test_all_addresses_include_ipv4() -> None:
    with bound_socket(ALL_ADDRESSES, 0) as bound:
        if bound.family == socket.AF_INET6:
            assert bound.getsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY) == 0
        assert (bound.family == socket.AF_INET6) is socket.has_dualstack_ipv6()


def test_a_host_without_ipv6_listens_on_ipv4(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket, "has_dualstack_ipv6", lambda: False)

    with bound_socket(ALL_ADDRESSES, 0) as bound:
        assert bound.family == socket.AF_INET


@pytest.mark.parametrize(
    ("peer", "address"),
    [("::ffff:127.0.0.1", "127.0.0.1"), ("10.0.0.1", "10.0.0.1"), ("fd00::1", "fd00::1"), (None, "")],
)
def test_an_ipv4_client_keeps_its_usual_address(peer: str | None, address: str) -> None:
    assert client_address(peer) == address
