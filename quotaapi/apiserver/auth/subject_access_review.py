"""Delegates authorization to kube-apiserver by sending it SubjectAccessReviews.

Reviews are used to authorize API requests. Admission plugins use them too, for example to check that a user
who refers to a secret in an object is allowed to read that secret.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

from apis.meta.types.names import dns1123_label, dns1123_subdomain
from apis.meta.user import MASTERS, UserInfo, tenant_of
from apis.meta.values import Object
from quotaapi.apiserver.auth.interface import AuthorizationAttributes, Decision
from quotaapi.kube.kube_api import METADATA_ONLY, KubeApi, ReadForbidden
from quotaapi.kube.review_cache import TTL_SECONDS, ReviewCache

PATH: Final = "/apis/authorization.k8s.io/v1/subjectaccessreviews"

CACHED_DECISIONS: Final = 8192
MAX_CACHED_LENGTH: Final = 10_000
"""The maximum size of a cached review, in characters. As in kube-apiserver, longer reviews aren't cached, so
that clients can't exhaust memory by sending long names.
"""

Extra = tuple[tuple[str, tuple[str, ...]], ...]
Target = tuple[str, str, str, str, str, str]
"""The target of a request: (group, version, resource, subresource, namespace, name). All empty for a
non-resource path.
"""


@dataclass(frozen=True, slots=True)
class Review:
    """All inputs that an authorization decision depends on. This is used as the cache key."""

    user: str
    uid: str
    groups: tuple[str, ...]
    extra: Extra
    verb: str
    path: str
    target: Target

    @property
    def length(self) -> int:
        texts = (self.user, self.uid, *self.groups, self.verb, self.path, *self.target)
        extra = sum(len(key) + sum(map(len, values)) for key, values in self.extra)
        return sum(map(len, texts)) + extra


class SubjectAccessReviewAuthorizer:
    """An authorizer that sends SubjectAccessReviews to kube-apiserver and briefly caches the decisions."""

    def __init__(self, api: KubeApi, *, monotonic: Callable[[], float], spawn: Callable[..., object]) -> None:
        self._api = api
        self._decisions = ReviewCache[Review, Decision](
            _ttl_seconds, size=CACHED_DECISIONS, monotonic=monotonic, spawn=spawn, weight_of=_weight
        )

    async def authorize(self, user: UserInfo, attributes: AuthorizationAttributes) -> Decision:
        target = ("", "", "", "", "", "")
        path = attributes.path
        if attributes.resource:
            target = _target(attributes)
            path = ""
        return await self._decide(user, attributes.verb, path, target)

    async def may(self, user: UserInfo, verb: str, group: str, resource: str, namespace: str, name: str) -> bool:
        """Returns whether the user may perform `verb` on an object. Implements `admission.cluster_lookups.Rights`."""
        if MASTERS in user.groups:
            return True
        version = "v1" if not group else "v1beta1"
        plural, _, subresource = resource.partition("/")
        decision = await self._decide(user, verb, "", (group, version, plural, subresource, namespace, name))
        return decision.allowed

    async def _decide(self, user: UserInfo, verb: str, path: str, target: Target) -> Decision:
        extra = tuple(sorted(user.extra.items())) if user.extra else ()
        review = Review(user.name, user.uid, user.groups, extra, verb, path, target)
        return await self._decisions.get(review, lambda: self._review(review), tenant_of(user))

    async def _review(self, review: Review) -> Decision:
        status = await self._api.review(PATH, _body_of(review))
        allowed = status.get("allowed") is True and status.get("denied") is not True
        return Decision(allowed=allowed, reason=status.get("reason") or "")


class ClusterReferenceChecker:
    """Asks the cluster whether a user may refer to an object, and whether a secret exists.

    Only the metadata of a secret is requested, never its content.
    """

    def __init__(
        self,
        authorizer: SubjectAccessReviewAuthorizer,
        api: KubeApi,
        *,
        monotonic: Callable[[], float],
        spawn: Callable[..., object],
    ) -> None:
        self._authorizer = authorizer
        self._api = api
        self._secrets = ReviewCache[tuple[str, str], bool | None](
            lambda _secret: TTL_SECONDS, size=CACHED_DECISIONS, monotonic=monotonic, spawn=spawn
        )

    async def may(self, user: UserInfo, verb: str, group: str, resource: str, namespace: str, name: str) -> bool:
        return await self._authorizer.may(user, verb, group, resource, namespace, name)

    async def secret_exists(self, namespace: str, name: str, *, cached: bool = False) -> bool | None:
        if dns1123_label(namespace) or dns1123_subdomain(name):
            return False  # An invalid name cannot exist, and must not become part of a path.
        if cached:
            return await self._secrets.get((namespace, name), lambda: self._exists(namespace, name))
        return await self._exists(namespace, name)

    async def _exists(self, namespace: str, name: str) -> bool | None:
        path = f"/api/v1/namespaces/{namespace}/secrets/{name}"
        try:
            return await self._api.find(path, accept=METADATA_ONLY) is not None
        except ReadForbidden:
            return None


def _ttl_seconds(review: Review) -> float:
    return 0.0 if review.length > MAX_CACHED_LENGTH else TTL_SECONDS


def _weight(review: Review) -> int:
    """Returns how many entries a review counts as in the cache of decisions.

    A review counts as one entry, plus one for every 1,000 characters, so that long reviews can't use too much
    memory. 1,000 characters take at most 4 KB.
    """
    return 1 + review.length // 1000


def _target(attributes: AuthorizationAttributes) -> Target:
    return (
        attributes.group,
        attributes.version,
        attributes.resource,
        attributes.subresource,
        attributes.namespace,
        attributes.name,
    )


def _body_of(review: Review) -> Object:
    spec: dict[str, Any] = {"user": review.user}
    if review.groups:
        spec["groups"] = list(review.groups)
    if review.uid:
        spec["uid"] = review.uid
    if review.extra:
        spec["extra"] = {key: list(values) for key, values in review.extra}
    if review.path:
        spec["nonResourceAttributes"] = {"path": review.path, "verb": review.verb}
    else:
        names = ("group", "version", "resource", "subresource", "namespace", "name")
        attributes = {name: value for name, value in zip(names, review.target, strict=True) if value}
        spec["resourceAttributes"] = {"verb": review.verb, **attributes}
    return {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": spec}
