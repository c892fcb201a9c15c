"""Subresources other than `status`: their handlers, and their entries in discovery."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from apis.garden.v1beta1 import quotadecision, usagereport
from apis.garden.v1beta1.register import APPLIED_QUOTA, QUOTA, QUOTA_REQUEST
from apis.group import GROUP, VERSION
from apis.meta.resource import Resource
from quotaapi.apiserver.endpoints.handlers.verbs import Verb
from quotaapi.quotaserver.subresources.approval import approval
from quotaapi.quotaserver.subresources.usage import own_usage, quota_usage


@dataclass(frozen=True, slots=True)
class Subresource:
    """A subresource and its handlers.

    `group`, `version` and `kind` describe what `get` returns, and the body that `update` and `patch` take. The core
    group is empty.
    """

    name: str
    group: str
    version: str
    kind: str
    verbs: Mapping[str, Verb]


def _usage(get: Verb) -> Subresource:
    return Subresource(usagereport.SUBRESOURCE, GROUP, VERSION, usagereport.KIND, {"get": get})


SUBRESOURCES: Final[Mapping[str, Sequence[Subresource]]] = {
    APPLIED_QUOTA.plural: (_usage(own_usage),),
    QUOTA.plural: (_usage(quota_usage),),
    QUOTA_REQUEST.plural: (
        Subresource(
            "approval",
            GROUP,
            VERSION,
            quotadecision.KIND,
            {"update": approval, "patch": approval},
        ),
    ),
}
"""The subresources by plural of their kind."""


def subresource(resource: Resource, name: str) -> Subresource | None:
    found = SUBRESOURCES.get(resource.plural, ())
    return next((each for each in found if each.name == name), None)
