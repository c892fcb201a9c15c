"""Kubernetes' libraries for IP addresses, CIDR ranges and URLs."""

import re
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import ClassVar, Final
from urllib.parse import parse_qs, quote, unquote, urlsplit

from admission.policy.cel.evaluation import parsing
from admission.policy.cel.library.overloads import Overload, succeeds
from apis.meta.values import valueclass

_PREFIX_LENGTH: Final = re.compile(r"0|[1-9][0-9]{0,2}")
_ABSOLUTE: Final = re.compile(r"\*|(/|[A-Za-z][-+.A-Za-z0-9]*+:)[^\x00-\x1f\x7f]*+")
_AUTHORITY: Final = re.compile(
    r"(?:[-\w.~!$&'()*+,;=%:@]*@)?((\[[^\]@]*+\]|[^ :@\[\\^`{|}]*+)(?::([0-9]*+))?)", re.ASCII
)
_BAD_ESCAPE: Final = re.compile(r"%(?![0-9a-fA-F]{2})")


@valueclass
class _IP:
    type_name: ClassVar = "net.IP"
    address: IPv4Address | IPv6Address


@valueclass
class _CIDR:
    """A CIDR range. The address is kept as written, so its host bits aren't necessarily zero."""

    type_name: ClassVar = "net.CIDR"
    address: IPv4Address | IPv6Address
    length: int


@valueclass
class _URL:
    type_name: ClassVar = "kubernetes.URL"
    text: str
    scheme: str
    host: str
    hostname: str
    port: str
    path: str
    query: str


def _ip(text: str) -> _IP:
    address = ip_address(text)
    if isinstance(address, IPv6Address):
        if address.scope_id:
            raise ValueError(f'IP address "{text}" with zone value is not allowed')
        if address.ipv4_mapped is not None:
            raise ValueError(f'IPv4-mapped IPv6 address "{text}" is not allowed')
    return _IP(address)


def _is_link_local_multicast(ip: _IP) -> bool:
    first, second, third = ip.address.packed[:3]
    if ip.address.version == 4:
        return (first, second, third) == (224, 0, 0)
    return first == 0xFF and second & 0x0F == 2


def _is_global_unicast(ip: _IP) -> bool:
    """Returns whether the address is a global unicast address. As in Go, this includes private addresses."""
    address = ip.address
    local = address.is_unspecified or address.is_loopback or address.is_link_local
    return not (local or address.is_multicast or address.packed == b"\xff" * 4)


def _cidr(text: str) -> _CIDR:
    first, _, length = text.partition("/")
    address = _ip(first).address
    if not _PREFIX_LENGTH.fullmatch(length) or int(length) > address.max_prefixlen:
        raise ValueError(f'network address "{text}" has no valid prefix length')
    return _CIDR(address, int(length))


def _masked(cidr: _CIDR) -> _CIDR:
    host_bits = cidr.address.max_prefixlen - cidr.length
    return _CIDR(type(cidr.address)(int(cidr.address) >> host_bits << host_bits), cidr.length)


def _contains(cidr: _CIDR, other: _IP | _CIDR) -> bool:
    if isinstance(other, _CIDR) and other.length < cidr.length:
        return False
    same_family = cidr.address.version == other.address.version
    return same_family and _masked(cidr) == _masked(_CIDR(other.address, cidr.length))


def parse_url(text: str) -> _URL:
    """Parses an absolute URL or path, like Go's ParseRequestURI. Raises ValueError."""
    parts = urlsplit(text)
    authority = _AUTHORITY.fullmatch(parts.netloc)
    if not (authority and _ABSOLUTE.fullmatch(text)) or _BAD_ESCAPE.search(parts.netloc + parts.path):
        raise ValueError(f'parse "{text}": invalid URI for request')
    host, hostname, port = authority.groups("")
    path = parts.path if parts.path.startswith("/") else ""
    return _URL(text, parts.scheme, host, hostname.strip("[]"), port, path, parts.query)


def _escaped_path(url: _URL) -> str:
    is_escaped = quote(url.path, safe="/$&+,:;=@!'()*[]%") == url.path
    return url.path if is_escaped else quote(unquote(url.path), safe="/$&+,:;=@")


def _query(url: _URL) -> dict[str, list[str]]:
    return parse_qs(url.query, keep_blank_values=True)


def _address_cost(*arguments: str) -> int:
    return 80 + parsing(arguments[-1])


OVERLOADS: Final = (
    Overload("ip", (str,), _ip, parsing),
    Overload("isIP", (str,), succeeds(_ip), parsing),
    Overload("ip.isCanonical", (str,), lambda text: str(_ip(text).address) == text, _address_cost),
    Overload("string", (_IP,), lambda ip: str(ip.address), 60),
    Overload(".family", (_IP,), lambda ip: ip.address.version),
    Overload(".isUnspecified", (_IP,), lambda ip: ip.address.is_unspecified, 5),
    Overload(".isLoopback", (_IP,), lambda ip: ip.address.is_loopback, 5),
    Overload(".isLinkLocalUnicast", (_IP,), lambda ip: ip.address.is_link_local, 5),
    Overload(".isLinkLocalMulticast", (_IP,), _is_link_local_multicast, 5),
    Overload(".isGlobalUnicast", (_IP,), _is_global_unicast, 20),
    Overload("cidr", (str,), _cidr, parsing),
    Overload("isCIDR", (str,), succeeds(_cidr), parsing),
    Overload("string", (_CIDR,), lambda cidr: f"{cidr.address}/{cidr.length}", 60),
    Overload(".ip", (_CIDR,), lambda cidr: _IP(cidr.address), 2),
    Overload(".prefixLength", (_CIDR,), lambda cidr: cidr.length),
    Overload(".masked", (_CIDR,), _masked, 15),
    Overload(".containsIP", (_CIDR, _IP), _contains, 40),
    Overload(".containsIP", (_CIDR, str), lambda network, address: _contains(network, _ip(address)), _address_cost),
    Overload(".containsCIDR", (_CIDR, _CIDR), _contains, 40),
    Overload(".containsCIDR", (_CIDR, str), lambda network, subnet: _contains(network, _cidr(subnet)), _address_cost),
    Overload("url", (str,), parse_url, _address_cost),
    Overload("isURL", (str,), succeeds(parse_url), _address_cost),
    Overload(".getScheme", (_URL,), lambda url: url.scheme),
    Overload(".getHost", (_URL,), lambda url: url.host),
    Overload(".getHostname", (_URL,), lambda url: url.hostname),
    Overload(".getPort", (_URL,), lambda url: url.port),
    Overload(".getEscapedPath", (_URL,), _escaped_path, lambda url: parsing(url.path)),
    Overload(".getQuery", (_URL,), _query, lambda url: 2 * parsing(url.query)),
)
