"""The ConfigMap of the cluster."""

import pytest

from quotaapi.apiserver.auth.cluster_authentication_info import NO_AUTHORITIES, parse
from quotaapi.apiserver.auth.request_header import RequestHeaders
from tests.helpers.network.pki import Authority


def test_the_configmap_has_authorities_allowed_names_and_headers(tmp_path) -> None:
    pem = Authority(tmp_path, "proxies").pem

    trust, wrong = parse(
        {
            "client-ca-file": Authority(tmp_path, "users").pem,
            "requestheader-client-ca-file": pem,
            "requestheader-allowed-names": '["a","b"]',
            "requestheader-username-headers": '["X-Remote-User"]',
            "requestheader-group-headers": '["X-Remote-Group"]',
            "requestheader-extra-headers-prefix": '["X-Remote-Extra-"]',
            "requestheader-uid-headers": '["X-Remote-Uid"]',
        },
        NO_AUTHORITIES,
    )

    assert trust.headers == RequestHeaders(
        frozenset({"a", "b"}), ("X-Remote-User",), ("X-Remote-Uid",), ("X-Remote-Group",), ("X-Remote-Extra-",)
    )
    assert trust.proxy.pem == pem.encode()
    assert (bool(trust.client.der), wrong) == (True, "")


def test_without_a_requestheader_ca_headers_are_ignored(tmp_path) -> None:
    trust, wrong = parse(
        {"client-ca-file": Authority(tmp_path, "users").pem, "requestheader-username-headers": '["X-Remote-User"]'},
        NO_AUTHORITIES,
    )

    assert (trust.headers, wrong) == (None, "")


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("client-ca-file", "no certificate"),
        ("requestheader-client-ca-file", "no certificate"),
        ("requestheader-allowed-names", "a,b"),
        ("requestheader-allowed-names", '{"a": 1}'),
        ("requestheader-allowed-names", "[1]"),
    ],
)
def test_a_malformed_value_keeps_its_old_content_and_the_others_are_updated(tmp_path, key, value) -> None:
    before, _ = parse(configuration(tmp_path / "before"), NO_AUTHORITIES)
    data = configuration(tmp_path / "now")

    trust, wrong = parse({**data, key: value}, before)

    taken, _ = parse(data, NO_AUTHORITIES)
    of_client = key == "client-ca-file"
    assert trust.client.pem == (before if of_client else taken).client.pem
    assert trust.proxy.pem == (taken if of_client else before).proxy.pem
    assert trust.headers == (taken if of_client else before).headers
    assert key in wrong


def configuration(directory) -> dict[str, str]:
    return {
        "client-ca-file": Authority(directory, "users").pem,
        "requestheader-client-ca-file": Authority(directory, "proxies").pem,
        "requestheader-allowed-names": f'["{directory.name}"]',
    }
