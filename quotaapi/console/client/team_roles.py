"""Tells a team member which roles they lack.

Kubernetes normally includes quotaapi's roles in `view` and `edit`. Some platforms give teams fixed copies of those
instead, so a user who can do everything else in a namespace can't see its quotas.
"""

import re
from typing import Final

from apis.group import GROUP, VERSION
from apis.meta.unstructured import at
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeError

TEAM_ROLES: Final = (
    "If this is your team's namespace, ask an administrator for the ClusterRoles quotaapi:view and quotaapi:edit there."
)

EDITED_BY_TEAMS: Final = frozenset({"quotarequests", "quotareviews", "shoots"})
"""The resources that `quotaapi:edit` can write."""

_IN_NAMESPACE: Final = re.compile(rf"/apis/{re.escape(GROUP)}/{VERSION}/namespaces/([^/]+)/([^/]+)(?:/([^/]+))?")
_VERBS: Final = {"POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}


async def lacks_team_role(client: KubeClient, method: str, path: str) -> bool:
    """Reports whether a request that got a 403 needs a permission that the team roles would give the user."""
    found = _IN_NAMESPACE.fullmatch(path)
    if not found:
        return False
    namespace, plural, name = found.groups("")
    if method == "GET":
        return True
    if plural not in EDITED_BY_TEAMS:
        return False
    # Admission refuses a write with the same status and details as authorization, so only a review can tell.
    return await is_allowed(client, verb=_VERBS[method], resource=plural, namespace=namespace, name=name) is False


async def is_allowed(client: KubeClient, **attributes: str) -> bool | None:
    """Reports whether the user has a permission in the quota API, or returns None if the access review fails."""
    review = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": {"group": GROUP, **attributes}},
    }
    try:
        response = await client.request("POST", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", review)
    except KubeError:
        return None
    return at(response.body, "status", "allowed") is True
