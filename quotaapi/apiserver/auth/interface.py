"""The interfaces for authentication and authorization, modeled on k8s.io/apiserver's authenticator and authorizer."""

from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from aiohttp import web
from multidict import MultiMapping

from admission.cluster_lookups import NamespaceLookup, ReferenceChecker
from apis.meta.user import ANONYMOUS, AUTHENTICATED, UNAUTHENTICATED, UserInfo
from apis.meta.values import valueclass

Subject = tuple[str, tuple[str, ...]]
"""The common name and the organizations of a certificate."""


@valueclass
class PeerIdentity:
    """The subject of a connection's client certificate.

    Which field is set depends on who signed the certificate.

    A certificate from a client CA belongs to a user, so `client` is set. A certificate from the requestheader
    CA belongs to a front proxy, so `proxy` is set. Both are set only if one CA serves both purposes. If
    neither CA signed the certificate, `untrusted` is true.
    """

    client: Subject | None = None
    proxy: Subject | None = None
    untrusted: bool = False


NO_CERTIFICATE = PeerIdentity()


@valueclass
class Credentials:
    """The parts of a request that can be used to authenticate it. `headers` are case-insensitive."""

    headers: MultiMapping[str]
    peer: PeerIdentity = NO_CERTIFICATE


class Authenticator(Protocol):
    """An authentication method. The server tries its authenticators in order until one returns a user."""

    async def authenticate(self, credentials: Credentials) -> UserInfo | None:
        """Returns the user, or None if the request has no credentials for this method.

        Raises a 401 error if the credentials are invalid, in which case no further authenticators are tried.
        """
        ...


class AuthorizationAttributes(Protocol):
    """Describes the action that a user wants to perform. `resource` is empty for a non-resource path."""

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
    """An authorizer's decision. If the request is denied, `reason` is included in the 403 message."""

    allowed: bool
    reason: str = ""


ALLOWED = Decision(allowed=True)


class Authorizer(Protocol):
    """Decides whether users may perform actions. Anything that isn't explicitly allowed is denied."""

    async def authorize(self, user: UserInfo, attributes: AuthorizationAttributes) -> Decision:
        """Decides whether the user may perform the action. Raises a 503 error if it can't decide right now."""
        ...


def authenticated(
    name: str, groups: tuple[str, ...], uid: str = "", extra: Mapping[str, tuple[str, ...]] | None = None
) -> UserInfo:
    """Builds the UserInfo of an authenticated user, adding the `system:authenticated` group.

    The group isn't added for the anonymous user, or for a user in `system:unauthenticated`.
    """
    if name != ANONYMOUS.name and AUTHENTICATED not in groups and UNAUTHENTICATED not in groups:
        groups = (*groups, AUTHENTICATED)
    return UserInfo(name, groups, uid, extra or {})


def is_text(header: str) -> bool:
    """Returns whether a header value is valid UTF-8.

    Invalid bytes reach us as lone surrogate characters. A value with such characters can't be encoded as JSON
    later.
    """
    try:
        header.encode()
    except UnicodeEncodeError:
        return False
    return True


Identify = Callable[[web.BaseRequest], PeerIdentity]
"""A function that verifies the client certificate of a request's connection and returns its identity."""


@dataclass(frozen=True, slots=True)
class AccessControl:
    """Everything that a server needs to authenticate and authorize requests, stand-alone or delegated."""

    authenticators: Sequence[Authenticator]
    authorizer: Authorizer
    references: ReferenceChecker
    namespaces: NamespaceLookup
    identify: Identify
    checks: Mapping[str, Callable[[], str]] = field(default_factory=dict)
    """The checks for /readyz, by name. Each returns the reason for its failure, or an empty string if it passes."""
    running: Mapping[str, Callable[[], Coroutine[Any, Any, None]]] = field(default_factory=dict)
    """Background tasks, by name, that the server runs for as long as it is serving."""
