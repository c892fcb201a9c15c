"""Chooses the HTTP proxy for a server in the same way as Go programs do.

Python's own implementation doesn't support CIDR ranges in NO_PROXY.
"""

from collections.abc import Mapping
from ipaddress import ip_address, ip_network
from urllib.parse import urlsplit

from quotaapi.kube.kube_api import ClusterAccessError


def proxy_for(server: str, proxy_url: str, environ: Mapping[str, str]) -> str | None:
    """Returns the URL of the proxy to use for a server, or None to connect directly.

    `proxy_url` comes from the kubeconfig, and takes precedence over all environment variables, including
    NO_PROXY. Raises ClusterAccessError if the proxy's URL is invalid, or its scheme isn't supported.
    """
    url = urlsplit(server)
    source = "proxy-url"
    proxy = proxy_url
    if not proxy:
        source = f"{url.scheme.upper()}_PROXY"
        host = url.hostname or ""
        port = url.port or (443 if url.scheme == "https" else 80)
        exempt = f"localhost,127.0.0.0/8,::1,{_variable(environ, 'NO_PROXY')}".lower().split(",")
        if not any(_matches(entry.strip(), host, port) for entry in exempt):
            proxy = _variable(environ, source)
    if not proxy:
        return None
    proxy = proxy if "://" in proxy else f"http://{proxy}"
    if not _is_valid(proxy):
        # Don't quote the URL, because we can't tell which part of it is the password.
        raise ClusterAccessError(
            f"{source} is not a valid URL: write it as http://[USER:PASSWORD@]HOST:PORT, "
            "and percent-encode any special characters in the password"
        )
    if (scheme := urlsplit(proxy).scheme) not in ("http", "https"):
        raise ClusterAccessError(
            f"{source} names a {scheme} proxy, but only http and https are supported: "
            "run `kubectl proxy`, and use --kubeconfig=/dev/null --server=http://127.0.0.1:8001"
        )
    return proxy


def _is_valid(proxy: str) -> bool:
    """Returns whether a URL can be parsed without taking a part of its password for the host or the port."""
    try:
        url = urlsplit(proxy)
        _ = url.port  # The port is only parsed when it is read.
    except ValueError:
        return False
    return "@" not in url.path + url.query + url.fragment


def _variable(environ: Mapping[str, str], name: str) -> str:
    return environ.get(name) or environ.get(name.lower(), "")


def _matches(entry: str, host: str, port: int) -> bool:
    """Returns whether a NO_PROXY entry matches the server. An entry with a leading dot matches only subdomains."""
    if entry == "*":
        return True
    if entry.count(":") == 1 or "]:" in entry:
        entry, _, only_port = entry.rpartition(":")
        if only_port != str(port):
            return False
    try:
        return ip_address(host) in ip_network(entry.strip("[]"), strict=False)
    except ValueError:
        domain = entry.removeprefix("*")
        return bool(domain) and (host == domain or host.endswith(f".{domain.removeprefix('.')}"))
