"""Subresources other than `status`: their handlers, and their entries in discovery."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from aiohttp import web

from admission.quota.charge_targets import usage_name
from admission.shoots.prices.remainder import remainder, resource_quota
from apis.garden.v1beta1 import quotadecision, usagereport
from apis.garden.v1beta1.register import APPLIED_QUOTA, QUOTA, QUOTA_REQUEST, SHOOT
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS, quotas_of
from apis.garden.v1beta1.shoot import binding_of
from apis.group import GROUP, VERSION
from apis.meta import errors
from apis.meta.errors import StatusError
from apis.meta.resource import Resource
from apis.meta.storage.record import Record
from apis.meta.types.selectors import FieldSelector, LabelSelector
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.handlers.verbs import Api, Verb
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.exchange import Exchange
from quotaapi.apiserver.endpoints.request.negotiation import Representation, accepted
from quotaapi.apiserver.endpoints.response import respond
from quotaapi.apiserver.registry.rest import ListQuery, Rest
from quotaapi.quotaserver.subresources.approval import approval
from quotaapi.quotaserver.subresources.usage import own_usage, quota_usage

_ATTEMPTS: Final = 3
"""How often the quotas are read. Between two reads the binding may change, and its old quotas may be deleted."""

_EVERYTHING: Final = ListQuery(LabelSelector.parse(""), FieldSelector.parse("", ()))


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


async def resourcequota(api: Api, rest: Rest, exchange: Exchange) -> web.StreamResponse:
    """Serves a shoot's `resourcequota`: what its quotas leave for use inside the cluster."""
    info = exchange.info
    representation = accepted(exchange.header("Accept"))
    version = query.get_options(info.query)
    record = await rest.get(info.namespace, info.name, resource_version=version)
    limits = await _limits(api, record)
    found = resource_quota(info.name, remainder(limits, record.header.charge or {}))
    return respond.value(exchange, found, Representation(representation.media_type))


async def _limits(api: Api, shoot: Record) -> list[Object]:
    """Returns the limits of all the shoot's quotas, grants included.

    Fails if one cannot be read, since that must not lift a limit.
    """
    obj = shoot.object()
    kind, name = binding_of(obj)
    namespace = obj["metadata"]["namespace"]
    for _ in range(_ATTEMPTS):
        try:
            binding = await api.rests[BINDING_PLURALS[kind]].get(namespace, name)
        except StatusError as error:
            if error.reason != "NotFound":
                raise
            break
        named = {usage_name(*quota) for quota in quotas_of(binding.object())}
        page = await api.rests[APPLIED_QUOTA.plural].list(namespace, _EVERYTHING)
        applied = {
            each["metadata"]["name"]: each["status"] for each in map(Record.object, page.records)
        }
        if named <= applied.keys():
            # A quota without bindings selects the namespace.
            return [
                s["hard"] for quota, s in applied.items() if quota in named or not s["bindings"]
            ]
    raise errors.service_unavailable("the quotas of the shoot's binding cannot be read", 1)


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
    SHOOT.plural: (
        Subresource("resourcequota", "", "v1", "ResourceQuota", {"get": resourcequota}),
    ),
}
"""The subresources by plural of their kind."""


def subresource(resource: Resource, name: str) -> Subresource | None:
    found = SUBRESOURCES.get(resource.plural, ())
    return next((each for each in found if each.name == name), None)
