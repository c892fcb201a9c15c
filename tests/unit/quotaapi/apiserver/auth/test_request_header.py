"""The front proxy's headers."""

import pytest
from multidict import CIMultiDict

from apis.meta.errors import StatusError
from apis.meta.user import UserInfo
from quotaapi.apiserver.auth.interface import Credentials, PeerIdentity
from quotaapi.apiserver.auth.request_header import RequestHeaderAuthenticator, RequestHeaders

NAMES = RequestHeaders(
    allowed_names=frozenset({"front-proxy-client"}),
    user=("X-Remote-User", "X-User"),
    uid=("X-Remote-Uid",),
    group=("X-Remote-Group", "X-Group"),
    extra_prefix=("X-Remote-Extra-", "X-Extra-"),
)


async def user_of(headers, proxy=("front-proxy-client", ()), names=NAMES) -> UserInfo | None:
    authenticator = RequestHeaderAuthenticator(lambda: names)
    return await authenticator.authenticate(Credentials(CIMultiDict(headers), PeerIdentity(proxy=proxy)))


@pytest.mark.parametrize("name", ["X-Remote-User", "X-Group", "X-Remote-Uid", "X-Extra-Scopes"])
async def test_a_header_that_is_not_utf_8_is_a_bad_request(name) -> None:
    """Bytes that are none arrive as lone surrogates; no JSON can ask about them."""
    with pytest.raises(StatusError) as caught:
        await user_of([("X-User", "a"), (name, b"\xff".decode(errors="surrogateescape"))])

    assert caught.value.code == 400


async def test_other_headers_may_contain_any_bytes() -> None:
    odd = b"\xff".decode(errors="surrogateescape")

    assert await user_of([("X-User", "a"), ("X-Other", odd)]) is not None


async def test_the_first_configured_name_with_a_value_counts() -> None:
    user = await user_of([("X-User", "bob"), ("X-Remote-User", "")])

    assert user == UserInfo("bob", ("system:authenticated",))


async def test_groups_of_all_header_names_are_combined_in_order() -> None:
    user = await user_of(
        [("X-Remote-User", "a"), ("X-Group", "three"), ("X-Remote-Group", "one"), ("x-remote-group", "two")]
    )

    assert user is not None
    assert user.groups == ("one", "two", "three", "system:authenticated")


async def test_the_uid_is_read_from_its_configured_header() -> None:
    user = await user_of([("X-Remote-User", "a"), ("X-Remote-Uid", "u")])

    assert user is not None
    assert user.uid == "u"


@pytest.mark.parametrize(
    ("name", "key"),
    [
        ("X-Remote-Extra-Scopes", "scopes"),
        ("x-EXTRA-Scopes", "scopes"),
        ("X-Remote-Extra-Example.org%2FScopes", "example.org/scopes"),
        ("X-Remote-Extra-50%", "50%"),
        ("X-Remote-Extra-A%2Gb", "a%2gb"),
    ],
)
async def test_extra_keys_are_lowered_and_unescaped(name, key) -> None:
    user = await user_of([("X-Remote-User", "a"), (name, "v"), (name, "w")])

    assert user is not None
    assert user.extra == {key: ("v", "w")}


@pytest.mark.parametrize(
    ("proxy", "names"),
    [(None, NAMES), (("somebody", ()), NAMES), (("", ()), NAMES), (("front-proxy-client", ()), None)],
)
async def test_headers_are_ignored_without_an_allowed_proxy_certificate(proxy, names) -> None:
    assert await user_of([("X-Remote-User", "root")], proxy, names) is None


async def test_groups_without_a_user_are_ignored() -> None:
    assert await user_of([("X-Remote-Group", "system:masters")]) is None


async def test_the_anonymous_user_does_not_become_authenticated() -> None:
    user = await user_of([("X-Remote-User", "system:anonymous"), ("X-Remote-Group", "system:unauthenticated")])

    assert user == UserInfo("system:anonymous", ("system:unauthenticated",))


async def test_a_user_whose_ca_also_signs_proxies_is_not_logged_as_a_refused_proxy(caplog) -> None:
    peer = PeerIdentity(client=("alice", ()), proxy=("alice", ()))
    authenticator = RequestHeaderAuthenticator(lambda: NAMES)

    assert await authenticator.authenticate(Credentials(CIMultiDict(), peer)) is None
    assert not caplog.records
