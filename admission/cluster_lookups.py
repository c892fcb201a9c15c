"""What plugins can ask about the cluster: rights, secrets and namespaces. The server's access control answers.

The methods raise StatusError if they cannot answer: what cannot be checked is refused.
"""

from enum import StrEnum
from typing import Protocol

from apis.meta.user import UserInfo


class Rights(Protocol):
    async def may(
        self, user: UserInfo, verb: str, group: str, resource: str, namespace: str, name: str
    ) -> bool:
        """Returns whether the user may `verb` this object, which need not exist.

        A subresource is named as in RBAC: `pods/status`.
        """


class ReferenceChecker(Rights, Protocol):
    async def secret_exists(
        self, namespace: str, name: str, *, cached: bool = False
    ) -> bool | None:
        """Returns None on a stand-alone server, which knows no secrets. A `cached` answer may be outdated."""


class NamespacePhase(StrEnum):
    """The phase of a namespace. It is UNKNOWN on a stand-alone server."""

    ACTIVE = "Active"
    TERMINATING = "Terminating"
    UNKNOWN = "Unknown"


class NamespaceLookup(Protocol):
    async def phase(self, name: str) -> NamespacePhase | None:
        """Returns None if the namespace does not exist."""

    async def annotation(self, name: str, key: str) -> str | None:
        """Returns an annotation of the namespace; None if it lacks that one, does not exist or is unknown."""
