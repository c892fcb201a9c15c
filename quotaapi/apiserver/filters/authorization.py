"""Checks whether the user is allowed to make the request, before anything is read for it."""

import time
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import Final

from aiohttp import web

from apis.meta import errors, metrics
from apis.meta.resource import Resource
from apis.meta.types.names import dns1123_subdomain
from apis.meta.types.selectors import FieldSelector
from quotaapi.apiserver.auth.interface import ALLOWED, MASTERS, Authorizer, Decision
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler
from quotaapi.apiserver.endpoints.request.request_info import RequestInfo

_COLLECTION_VERBS: Final = frozenset({"list", "watch", "deletecollection"})

_LONGEST_NARROWING: Final = 512
"""A longer field selector needs permission for the whole collection. Parsing it would let anybody block the event loop."""

_IMPERSONATION: Final = "\nimpersonate-"
"""The start of the names of all impersonation headers (-User, -Group, -Uid, -Extra-…), after a line break."""

_ATTEMPTS = metrics.counter(
    "authorization_attempts_total",
    "Number of authorization decisions, by result: allowed, denied or error.",
    ("result",),
)
_DURATION = metrics.histogram(
    "authorization_duration_seconds",
    "Time spent on authorization, in seconds.",
    ("result",),
    buckets=[0.001 * 2**n for n in range(15)],
)


def with_authorization(
    inner: Handler, authorizer: Authorizer, resources: Mapping[str, Resource]
) -> Handler:
    """Refuses unauthorized requests with 403. `resources` has the kinds by plural, for the message."""

    async def handle(exchange: Exchange) -> web.StreamResponse:
        _refuse_impersonation(exchange)
        decision = ALLOWED
        info = exchange.info
        started = time.monotonic()
        result = "error"
        try:
            if MASTERS not in exchange.user.groups:
                info = replace(info, name="") if exchange.item else _narrowed(info)
                decision = await authorizer.authorize(exchange.user, info)
            result = "allowed" if decision.allowed else "denied"
        finally:
            _ATTEMPTS.labels(result).inc()
            _DURATION.labels(result).observe(time.monotonic() - started)
        if exchange.audit is not None:
            _annotate(exchange.audit.annotations, decision)
        if not decision.allowed:
            raise _refusal(exchange.user.name, info, decision, resources)
        return await inner(exchange)

    return handle


def _annotate(annotations: dict[str, str], decision: Decision) -> None:
    annotations["authorization.k8s.io/decision"] = "allow" if decision.allowed else "forbid"
    annotations["authorization.k8s.io/reason"] = decision.reason


class _AnyField(Collection[str]):
    """Accepts every field selector: the endpoint checks the fields later, and only one matters here."""

    def __contains__(self, _field: object) -> bool:
        return True

    def __iter__(self) -> Iterator[str]:
        return iter(())

    def __len__(self) -> int:
        return 0


_ANY_FIELD = _AnyField()


def _narrowed(info: RequestInfo) -> RequestInfo:
    """Adds the name to a list or watch whose field selector names one object, as kube-apiserver does.

    This lets users list an object for which alone they have permission.
    """
    if info.verb not in _COLLECTION_VERBS or info.name or "fieldSelector" not in info.query:
        return info
    text = query.first(query.parse(info.query), "fieldSelector")
    if len(text) > _LONGEST_NARROWING:
        return info
    try:
        name = FieldSelector.parse(text, _ANY_FIELD).exact("metadata.name")
    except ValueError:
        return info  # the endpoint reports the error
    return replace(info, name=name) if name and not dns1123_subdomain(name) else info


def _refusal(
    user: str, info: RequestInfo, decision: Decision, resources: Mapping[str, Resource]
) -> errors.StatusError:
    """Returns the 403, with kube-apiserver's message."""
    reason = f": {decision.reason}" if decision.reason else ""
    resource = resources.get(info.resource)
    if resource is None:
        return errors.forbidden_path(f'User "{user}" cannot {info.verb} path "{info.path}"{reason}')
    asked = f"{info.resource}/{info.subresource}" if info.subresource else info.resource
    scope = f'in the namespace "{info.namespace}"' if info.namespace else "at the cluster scope"
    why = (
        f'User "{user}" cannot {info.verb} resource "{asked}" '
        f'in API group "{info.group}" {scope}{reason}'
    )
    return errors.forbidden(resource, info.name, why)


def _refuse_impersonation(exchange: Exchange) -> None:
    """Refuses the headers by which a client asks kube-apiserver to impersonate another user.

    kube-apiserver removes them before it forwards a request. A client that sends them here wants another
    user's rights, mostly fewer ones, so the request must not run with its own.
    """
    if _IMPERSONATION in "\n".join(("", *exchange.request.headers)).lower():
        raise errors.forbidden_path("impersonation only works through a kube-apiserver")
