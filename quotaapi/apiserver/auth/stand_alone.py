"""Access control for a server that runs without a cluster. Every authenticated user has full access."""

from pathlib import Path

from admission.cluster_lookups import NamespacePhase
from apis.meta.user import AUTHENTICATED, UserInfo
from quotaapi.apiserver.auth.interface import ALLOWED, AccessControl, Authenticator, AuthorizationAttributes, Decision
from quotaapi.apiserver.auth.peer_certificates import ClientCertificateAuthenticator, PeerVerifier
from quotaapi.apiserver.auth.token_file import TokenFileAuthenticator


def stand_alone(token_auth_file: Path | None, peers: PeerVerifier) -> AccessControl:
    """Returns access control that authenticates users by client certificate or token file.

    Raises OSError or TokenFileError if the token file is unusable.
    """
    authenticators: list[Authenticator] = [ClientCertificateAuthenticator()]
    if token_auth_file is not None:
        authenticators.append(TokenFileAuthenticator.of_file(token_auth_file))
    return AccessControl(
        authenticators=authenticators,
        authorizer=AllowAuthenticated(),
        references=UncheckedReferences(),
        namespaces=UnknownNamespaces(),
        identify=peers.of_request,
    )


class AllowAuthenticated:
    """An authorizer that allows all requests from authenticated users and denies all others."""

    async def authorize(self, user: UserInfo, attributes: AuthorizationAttributes) -> Decision:  # noqa: ARG002 -- the Protocol's
        if AUTHENTICATED in user.groups:
            return ALLOWED
        return Decision(allowed=False, reason="only authenticated users may use this server")


class UncheckedReferences:
    """The `ReferenceChecker` of a stand-alone server. It lets any authenticated user refer to any object.

    Without a cluster, there are no secrets to look up, so it accepts any name.
    """

    async def may(self, user: UserInfo, verb: str, group: str, resource: str, namespace: str, name: str) -> bool:
        del verb, group, resource, namespace, name
        return AUTHENTICATED in user.groups

    async def secret_exists(self, namespace: str, name: str, *, cached: bool = False) -> bool | None:
        del namespace, name, cached
        return True


class UnknownNamespaces:
    """The `NamespaceLookup` of a stand-alone server, which accepts any namespace name."""

    async def phase(self, name: str) -> NamespacePhase | None:
        del name
        return NamespacePhase.UNKNOWN

    async def annotation(self, name: str, key: str) -> str | None:
        del name, key
        return None
