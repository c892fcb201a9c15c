"""Requests without credentials, and with a client certificate that authenticates nobody."""

import pytest
from multidict import CIMultiDict

from apis.meta.errors import StatusError
from apis.meta.user import ANONYMOUS
from quotaapi.apiserver.auth.delegated import AnonymousAuthenticator
from quotaapi.apiserver.auth.interface import NO_CERTIFICATE, Credentials, PeerIdentity


async def authenticated(peer: PeerIdentity) -> object:
    return await AnonymousAuthenticator().authenticate(Credentials(CIMultiDict(), peer))


async def test_a_request_without_credentials_is_anonymous() -> None:
    assert await authenticated(NO_CERTIFICATE) is ANONYMOUS


@pytest.mark.parametrize(
    "peer", [PeerIdentity(untrusted=True), PeerIdentity(proxy=("other", ())), PeerIdentity(client=("", ()))]
)
async def test_a_certificate_that_authenticates_nobody_is_a_401(peer: PeerIdentity) -> None:
    with pytest.raises(StatusError) as refused:
        await authenticated(peer)

    assert refused.value.code == 401
