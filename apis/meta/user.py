"""The identity of the user who made an API request, like `user.Info` in k8s.io/apiserver."""

from collections.abc import Mapping
from dataclasses import field
from typing import Final

from apis.meta.values import valueclass

EXEMPTING_VERB: Final = "bypass"
EXEMPTING_RESOURCE: Final = "tenantlimits"
"""Whoever lacks this permission cluster-wide is a *tenant*, both for requests and for stored objects.

The resource only exists in RBAC rules.
"""

AUTHENTICATED: Final = "system:authenticated"
UNAUTHENTICATED: Final = "system:unauthenticated"
MASTERS: Final = "system:masters"
"""Users in this group bypass authorization and in-flight limits, so that they can always repair a cluster."""

_SERVICE_ACCOUNT = "system:serviceaccount:"


@valueclass
class UserInfo:
    """The authenticated user."""

    name: str
    groups: tuple[str, ...] = ()
    uid: str = ""
    extra: Mapping[str, tuple[str, ...]] = field(default_factory=dict)


ANONYMOUS = UserInfo("system:anonymous", (UNAUTHENTICATED,))


def service_account(namespace: str, name: str) -> UserInfo:
    """Returns the user name and the groups of a service account, like Kubernetes' `serviceaccount.UserInfo`."""
    groups = "system:serviceaccounts", f"system:serviceaccounts:{namespace}"
    return UserInfo(f"{_SERVICE_ACCOUNT}{namespace}:{name}", groups)


def is_service_account(user: UserInfo) -> bool:
    return user.name.startswith(_SERVICE_ACCOUNT)


def tenant_of(user: UserInfo, *, is_separate: bool = False) -> str:
    """Returns the user's tenant. A namespace's service accounts are one tenant, because `edit` can create more.

    `is_separate` says that an administrator has made this account a tenant of its own.
    """
    if is_service_account(user) and not is_separate:
        namespace = user.name.removeprefix(_SERVICE_ACCOUNT).partition(":")[0]
        return f'the service accounts of namespace "{namespace}"'
    return f'user "{user.name}"'
