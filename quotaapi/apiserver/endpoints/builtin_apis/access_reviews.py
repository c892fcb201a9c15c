"""Serves the SelfSubject review APIs that `kubectl auth can-i` and `kubectl auth whoami` use.

Only a stand-alone server needs these, because otherwise kube-apiserver serves them. Nothing is stored.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from aiohttp import web

from apis.meta import errors, field_errors
from apis.meta.encoding import protobuf
from apis.meta.field_errors import FieldError
from apis.meta.user import MASTERS
from apis.meta.values import Object
from quotaapi.apiserver.auth.interface import Authorizer
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.body import decode, read_object
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler, read_body
from quotaapi.apiserver.endpoints.request.negotiation import accepted
from quotaapi.apiserver.endpoints.response import respond

_AUTHORIZATION: Final = "authorization.k8s.io"
_AUTHENTICATION: Final = "authentication.k8s.io"

_ACCESS: Final = "SelfSubjectAccessReview"
_RULES: Final = "SelfSubjectRulesReview"
_SUBJECT: Final = "SelfSubjectReview"

_TEXT: Final = None
_PROTOBUF: Final[Mapping[str, protobuf.Fields]] = {
    _ACCESS: {
        2: (
            "spec",
            {
                1: (
                    "resourceAttributes",
                    {
                        1: ("namespace", _TEXT),
                        2: ("verb", _TEXT),
                        3: ("group", _TEXT),
                        4: ("version", _TEXT),
                        5: ("resource", _TEXT),
                        6: ("subresource", _TEXT),
                        7: ("name", _TEXT),
                    },
                ),
                2: ("nonResourceAttributes", {1: ("path", _TEXT), 2: ("verb", _TEXT)}),
            },
        )
    },
    _RULES: {2: ("spec", {1: ("namespace", _TEXT)})},
    _SUBJECT: {},
}
"""The protobuf field numbers of each kind of review.

Newer versions of kubectl send reviews as protobuf. They accept JSON responses, so we only need to decode it.
"""

Answer = Callable[[Exchange, Object], Awaitable[Object]]
"""A function that computes a review's `status` from its `spec`. It raises a 422 error if the spec is invalid."""


@dataclass(frozen=True, slots=True)
class Asked:
    """The action that an access review asks about, in the form that the authorizer expects."""

    verb: str = ""
    path: str = ""
    group: str = ""
    version: str = ""
    resource: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""


def actions(authorizer: Authorizer) -> Mapping[str, Handler]:
    """Returns the handlers for POST requests to the review APIs, keyed by path."""

    async def access(exchange: Exchange, spec: Object) -> Object:
        asked = _asked(spec)
        if MASTERS in exchange.user.groups:
            return {"allowed": True}
        decision = await authorizer.authorize(exchange.user, asked)
        reason = {"reason": decision.reason} if decision.reason else {}
        return {"allowed": decision.allowed, **reason}

    async def rules(exchange: Exchange, spec: Object) -> Object:
        namespace = spec.get("namespace")
        if not isinstance(namespace, str) or not namespace:
            raise errors.bad_request("no namespace on request")
        everything = Asked("*", group="*", version="*", resource="*", namespace=namespace)
        masters = MASTERS in exchange.user.groups
        allowed = masters or (await authorizer.authorize(exchange.user, everything)).allowed
        return _rules(everything=allowed)

    return {
        f"/apis/{_AUTHORIZATION}/v1/selfsubjectaccessreviews": _handler(_AUTHORIZATION, _ACCESS, access),
        f"/apis/{_AUTHORIZATION}/v1/selfsubjectrulesreviews": _handler(_AUTHORIZATION, _RULES, rules),
        f"/apis/{_AUTHENTICATION}/v1/selfsubjectreviews": _handler(_AUTHENTICATION, _SUBJECT, _subject),
    }


def _handler(group: str, kind: str, answer: Answer) -> Handler:
    api_version = f"{group}/v1"

    async def handle(exchange: Exchange) -> web.StreamResponse:
        if exchange.request.method != "POST":
            raise errors.method_not_allowed_here()
        representation = accepted(exchange.header("Accept"))
        query.create_options(exchange.info.query, "")  # Raises if a parameter is invalid.
        review = await _review(exchange, kind)
        if (review.get("apiVersion"), review.get("kind")) != (api_version, kind):
            raise errors.bad_request(f"the object provided is not a {kind} of {api_version}")
        spec = review.get("spec") or {}
        if not isinstance(spec, dict):
            wrong = field_errors.type_invalid("spec", type(spec).__name__, "must be an object")
            raise _invalid(group, kind, wrong)
        found: Object = {
            "kind": kind,
            "apiVersion": api_version,
            "metadata": {"creationTimestamp": None},
            **({} if kind == _SUBJECT else {"spec": spec}),
            "status": await answer(exchange, spec),
        }
        return respond.value(exchange, found, representation, status=201)

    return handle


async def _review(exchange: Exchange, kind: str) -> Object:
    media_type = exchange.header("Content-Type").partition(";")[0].strip().lower()
    if media_type != protobuf.MEDIA_TYPE:
        read: Object = (await read_object(exchange, kind)).value
        return read
    body = await read_body(exchange)
    try:
        return await decode(exchange, lambda data: protobuf.decode_object(data, _PROTOBUF[kind]), body)
    except ValueError as error:
        raise errors.unrecognized(kind, str(error)) from None


def _asked(spec: Object) -> Asked:
    """Returns the action that a review asks about. Raises a 422 error unless the spec describes exactly one action."""
    resource = spec.get("resourceAttributes")
    path = spec.get("nonResourceAttributes")
    if (resource is None) == (path is None):
        said = "exactly one of nonResourceAttributes or resourceAttributes must be specified"
        where = "spec.resourceAttributes" if resource is None else "spec.nonResourceAttributes"
        raise _invalid(_AUTHORIZATION, _ACCESS, field_errors.invalid(where, spec, said))
    names: tuple[str, ...] = ("verb", "path")
    if resource is not None:
        names = tuple(name for name in Asked.__slots__ if name != "path")
    return Asked(**_texts(resource if path is None else path, names))


def _texts(given: Any, names: tuple[str, ...]) -> dict[str, str]:
    """Returns the named fields of `given`. Raises a 422 error if any of them isn't a string."""
    if not isinstance(given, dict):
        wrong = field_errors.type_invalid("spec", type(given).__name__, "must be an object")
        raise _invalid(_AUTHORIZATION, _ACCESS, wrong)
    found = {name: given.get(name) or "" for name in names}
    for name, value in found.items():
        if not isinstance(value, str):
            wrong = field_errors.type_invalid(f"spec.{name}", type(value).__name__, "must be a string")
            raise _invalid(_AUTHORIZATION, _ACCESS, wrong)
    return found


def _rules(*, everything: bool) -> Object:
    """Returns the status of a SelfSubjectRulesReview.

    A stand-alone server grants a user either all permissions or none, so the list of rules is never marked as
    incomplete.
    """
    if not everything:
        return {"resourceRules": [], "nonResourceRules": [], "incomplete": False}
    return {
        "resourceRules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}],
        "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
        "incomplete": False,
    }


async def _subject(exchange: Exchange, spec: Object) -> Object:
    del spec
    user = exchange.user
    info: Object = {"username": user.name}
    if user.uid:
        info["uid"] = user.uid
    if user.groups:
        info["groups"] = list(user.groups)
    if user.extra:
        info["extra"] = {key: list(values) for key, values in user.extra.items()}
    return {"userInfo": info}


def _invalid(group: str, kind: str, wrong: FieldError) -> errors.StatusError:
    return errors.invalid(kind, group, "", [wrong])
