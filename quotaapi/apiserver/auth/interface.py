"""The contracts of authentication and authorization, as in k8s.io/apiserver's authenticator and authorizer."""

from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from aiohttp import web
from multidict import MultiMapping

from admission.cluster_lookups import NamespaceLookup, ReferenceChecker
from apis.meta.user import ANONYMOUS, UserInfo
from apis.meta.values import valueclass

AUTHENTICATED = "system:authenticated"
UNAUTHENTICATED = "system:unauthenticated"
MASTERS = "system:masters"
"""Members pass every authorizer and every in-flight limit, so that they can always repair a cluster."""

Subject = tuple[str, tuple[str, ...]]
"""The common name and the organizations of a certificate."""


@valueclass
class PeerIdentity:
    """The subject of a connection's client certificate, by the CA that signed it.

    A client CA vouches for a user (`client`), the requestheader CA for a front proxy (`proxy`). Both are set only if
    one CA serves both purposes. If neither signed the certificate, it is `untrusted`.
    """

    client: Subject | None = None
    proxy: Subject | None = None
    untrusted: bool = False


NO_CERTIFICATE = PeerIdentity()


@valueclass
class Credentials:
    """Everything in a request that can authenticate it. `headers` are case-insensitive."""

    headers: MultiMapping[str]
    peer: PeerIdentity = NO_CERTIFICATE


class Authenticator(Protocol):
    """One method of authentication. The server tries them in order, and the first user found counts."""

    async def authenticate(self, credentials: Credentials) -> UserInfo | None:
        """Returns the user, or None if the request has no credentials for this method.

        Raises 401 for invalid credentials; later authenticators are not tried.
        """
        ...


class AuthorizationAttributes(Protocol):
    """The action that a user asks for. `resource` is empty for a path that names none."""

    @property
    def verb(self) -> str: ...
    @property
    def path(self) -> str: ...
    @property
    def group(self) -> str: ...
    @property
    def version(self) -> str: ...
    @property
    def resource(self) -> str: ...
    @property
    def subresource(self) -> str: ...
    @property
    def namespace(self) -> str: ...
    @property
    def name(self) -> str: ...


@valueclass
class Decision:
    """An authorizer's answer. `reason` becomes part of the message of a 403."""

    allowed: bool
    reason: str = ""


ALLOWED = Decision(allowed=True)


class Authorizer(Protocol):
    """Denies what nothing explicitly allows."""

    async def authorize(self, user: UserInfo, attributes: AuthorizationAttributes) -> Decision:
        """Decides whether the user may do this. Raises 503 if no decision is possible at the moment."""
        ...


def authenticated(
    name: str,
    groups: tuple[str, ...],
    uid: str = "",
    extra: Mapping[str, tuple[str, ...]] | None = None,
) -> UserInfo:
    """Returns a user who is also in `system:authenticated`, unless the credentials name the anonymous user."""
    if name != ANONYMOUS.name and AUTHENTICATED not in groups and UNAUTHENTICATED not in groups:
        groups = (*groups, AUTHENTICATED)
    return UserInfo(name, groups, uid, extra or {})


def is_text(header: str) -> bool:
    """Returns whether a header is valid UTF-8. Invalid bytes arrive as lone surrogates, which JSON cannot hold."""
    try:
        header.encode()
    except UnicodeEncodeError:
        return False
    return True


Identify = Callable[[web.BaseRequest], PeerIdentity]
"""Verifies the client certificate of the request's connection."""


@dataclass(frozen=True, slots=True)
class AccessControl:
    """Everything that a server needs to authenticate and authorize requests, stand-alone or delegated."""

    authenticators: Sequence[Authenticator]
    authorizer: Authorizer
    references: ReferenceChecker
    namespaces: NamespaceLookup
    identify: Identify
    checks: Mapping[str, Callable[[], str]] = field(default_factory=dict)
    """Checks for /readyz by name. Each returns its failure, or an empty string."""
    running: Mapping[str, Callable[[], Coroutine[Any, Any, None]]] = field(default_factory=dict)
    """Tasks by name, which the server runs as long as it serves."""
