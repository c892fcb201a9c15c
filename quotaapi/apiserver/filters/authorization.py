"""Checks whether the user is allowed to make a request, before any data is read on its behalf."""

import time
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Final

from aiohttp import web

from apis.meta import errors, metrics
from apis.meta.resource import Resource
from apis.meta.types.names import dns1123_subdomain
from apis.meta.types.selectors import FieldSelector
from apis.meta.user import MASTERS, UserInfo
from quotaapi.apiserver.auth.interface import ALLOWED, Authorizer, Decision
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler
from quotaapi.apiserver.endpoints.request.request_info import RequestInfo

_COLLECTION_READS: Final = frozenset({"list", "watch"})

_LONGEST_NARROWING: Final = 512
"""The maximum length of a field selector that is parsed before authorization.

Without a limit, even unauthorized users could block the event loop. A request with a longer selector needs
permission for the whole collection.
"""

_IMPERSONATION: Final = "\nimpersonate-"
"""The common prefix of all impersonation headers (-User, -Group, -Uid, -Extra-…), preceded by a line break."""

_ATTEMPTS = metrics.counter(
    "authorization_attempts_total",
    "Number of authorization decisions, by result: allowed, denied or error.",
    ("result",),
)
_DURATION = metrics.histogram(
    "authorization_duration_seconds",
    "Time spent on authorization, in seconds.",
    ("result",),
    buckets=[0.001 * 2**power for power in range(15)],
)


def with_authorization(inner: Handler, authorizer: Authorizer, resources: Mapping[str, Resource]) -> Handler:
    """Wraps a handler to refuse unauthorized requests with a 403.

    `resources` maps plural names to resources, and is used to build the error message.
    """

    async def handle(exchange: Exchange) -> web.StreamResponse:
        _refuse_impersonation(exchange)
        decision = ALLOWED
        info = exchange.info
        started = time.monotonic()
        result = "error"
        try:
            if MASTERS not in exchange.user.groups:
                info = replace(info, name="") if exchange.item else _narrowed(info)
                decision = await _decide(authorizer, exchange, info)
            result = "allowed" if decision.allowed else "denied"
        finally:
            _ATTEMPTS.labels(result).inc()
            _DURATION.labels(result).observe(time.monotonic() - started)
        if exchange.audit is not None:
            _annotate(exchange.audit.annotations, decision)
        if not decision.allowed:
            raise _refusal(exchange.user.name, info, decision, resources)
        if info.verb == "patch" and MASTERS not in exchange.user.groups:
            exchange.authorize_create = partial(_authorize_create, authorizer, resources, exchange.user, info)
        # Searching the body only saves an access review. If it misses a status, that status is dropped.
        if exchange.item and info.verb == "create" and b'"status"' in exchange.item.body:
            of_status = replace(info, verb="update", subresource="status")
            is_master = MASTERS in exchange.user.groups
            exchange.may_send_status = is_master or (await _decide(authorizer, exchange, of_status)).allowed
        return await inner(exchange)

    return handle


async def _authorize_create(
    authorizer: Authorizer, resources: Mapping[str, Resource], user: UserInfo, patch: RequestInfo
) -> None:
    # As in kube-apiserver, the name is kept, so a role with `resourceNames` can create an object by applying it.
    info = replace(patch, verb="create")
    if not (decision := await authorizer.authorize(user, info)).allowed:
        raise _refusal(user.name, info, decision, resources)


async def _decide(authorizer: Authorizer, exchange: Exchange, info: RequestInfo) -> Decision:
    # Most senders of batches may write everywhere, so one cached answer serves all namespaces.
    if exchange.item and (decision := await authorizer.authorize(exchange.user, replace(info, namespace=""))).allowed:
        return decision
    return await authorizer.authorize(exchange.user, info)


def _annotate(annotations: dict[str, str], decision: Decision) -> None:
    annotations["authorization.k8s.io/decision"] = "allow" if decision.allowed else "forbid"
    annotations["authorization.k8s.io/reason"] = decision.reason


class _AnyField(Collection[str]):
    """A set that contains every field name, so that a field selector may use any field.

    Authorization only cares about `metadata.name`, and the endpoint validates the other fields later.
    """

    def __contains__(self, _field: object) -> bool:
        return True

    def __iter__(self) -> Iterator[str]:
        return iter(())

    def __len__(self) -> int:
        return 0


_ANY_FIELD = _AnyField()


def _narrowed(info: RequestInfo) -> RequestInfo:
    """Returns `info` with its `name` set, if the request is a list or watch that selects one object by name.

    Such a request has the field selector `metadata.name=NAME`. As in kube-apiserver, the user then only needs
    permission for that object, and not for the whole collection. For any other request, `info`
    is returned unchanged. That includes a deletecollection and a watch path, whose selectors kube-apiserver
    doesn't consider either.
    """
    if info.verb not in _COLLECTION_READS or info.is_watch_path or "fieldSelector" not in info.query:
        return info
    text = query.first(query.parse(info.query), "fieldSelector")
    if len(text) > _LONGEST_NARROWING:
        return info
    try:
        name = FieldSelector.parse(text, _ANY_FIELD).exact("metadata.name")
    except ValueError:
        return info  # The endpoint will report the error.
    return replace(info, name=name) if name and not dns1123_subdomain(name) else info


def _refusal(user: str, info: RequestInfo, decision: Decision, resources: Mapping[str, Resource]) -> errors.StatusError:
    """Returns the 403 error for a denied request, with the same message as kube-apiserver."""
    reason = f": {decision.reason}" if decision.reason else ""
    resource = resources.get(info.resource)
    if resource is None:
        return errors.forbidden_path(f'User "{user}" cannot {info.verb} path "{info.path}"{reason}')
    asked = f"{info.resource}/{info.subresource}" if info.subresource else info.resource
    scope = f'in the namespace "{info.namespace}"' if info.namespace else "at the cluster scope"
    why = f'User "{user}" cannot {info.verb} resource "{asked}" in API group "{info.group}" {scope}{reason}'
    return errors.forbidden(resource, info.name, why)


def _refuse_impersonation(exchange: Exchange) -> None:
    """Refuses a request that contains impersonation headers.

    Impersonation is handled by kube-apiserver, which removes these headers before it forwards a request. If
    they arrive here, the client has connected directly. Ignoring them would be unsafe, because the request
    would run with the client's own permissions, which are usually broader than the impersonated user's.
    """
    if _IMPERSONATION in "\n".join(("", *exchange.request.headers)).lower():
        raise errors.forbidden_path("impersonation only works through a kube-apiserver")
