"""The proxy is the one that a Go program would choose."""

import pytest

from quotaapi.kube.kube_api import ClusterAccessError
from quotaapi.kube.proxy import proxy_for
from tests.helpers.facts import mentions


@pytest.mark.parametrize(
    ("server", "no_proxy", "is_direct"),
    [
        ("api.example.com", "", False),
        ("localhost:6443", "", True),
        ("127.0.0.2", "", True),
        ("[::1]:6443", "", True),
        ("api.example.com", "*", True),
        ("api.example.com", "other.org, EXAMPLE.com", True),
        ("api.example.com", "*.example.com", True),
        ("example.com", ".example.com", False),
        ("badexample.com", "example.com", False),
        ("api.example.com", "example.com:443", True),
        ("api.example.com:6443", "example.com:443", False),
        ("10.1.2.3:6443", "10.0.0.0/8", True),
        ("11.1.2.3", "10.0.0.0/8,fd00::/8", False),
        ("[fd00::1]:6443", "[fd00::1]:6443", True),
    ],
)
def test_no_proxy_exempts_names_addresses_ranges_and_ports(server, no_proxy, is_direct) -> None:
    environ = {"https_proxy": "proxy:3128", "HTTP_PROXY": "other", "NO_PROXY": no_proxy}

    assert proxy_for(f"https://{server}", "", environ) == (None if is_direct else "http://proxy:3128")


def test_the_kubeconfig_takes_precedence_over_the_environment() -> None:
    environ = {"HTTPS_PROXY": "other", "NO_PROXY": "*"}

    assert proxy_for("https://localhost", "https://own", environ) == "https://own"


def test_a_socks_proxy_is_refused_with_a_way_out() -> None:
    with pytest.raises(ClusterAccessError) as refused:
        proxy_for("https://api", "", {"HTTPS_PROXY": "socks5://proxy"})

    assert mentions(str(refused.value), "HTTPS_PROXY", "socks5", "kubectl proxy")
