"""The interfaces through which admission plugins look up permissions, secrets and namespaces in the cluster.

The server's access control implements them. The methods raise StatusError if they cannot answer, so a request
that cannot be checked is refused.
"""

from enum import StrEnum
from typing import Protocol

from apis.meta.user import UserInfo


class Rights(Protocol):
    async def may(self, user: UserInfo, verb: str, group: str, resource: str, namespace: str, name: str) -> bool:
        """Returns whether the user is allowed to perform `verb` on an object. The object need not exist.

        A subresource is named as in RBAC, for example `pods/status`.
        """


class ReferenceChecker(Rights, Protocol):
    async def secret_exists(self, namespace: str, name: str, *, cached: bool = False) -> bool | None:
        """Returns whether a Secret exists, or None if the server isn't permitted to read it.

        If `cached` is set, the answer may be outdated.
        """


class NamespacePhase(StrEnum):
    """The phase of a namespace. It is UNKNOWN on a stand-alone server."""

    ACTIVE = "Active"
    TERMINATING = "Terminating"
    UNKNOWN = "Unknown"


class NamespaceLookup(Protocol):
    async def phase(self, name: str) -> NamespacePhase | None:
        """Returns the phase of a namespace, or None if the namespace does not exist."""

    async def annotation(self, name: str, key: str) -> str | None:
        """Returns the value of an annotation on a namespace.

        Returns None if the annotation isn't set, or if the namespace is missing or unknown to the server.
        """
