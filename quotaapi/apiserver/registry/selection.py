"""Compiles selectors into predicates for storage, and extracts the labels and fields (`Facts`) that
predicates check.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Any, Final

from apis.meta.resource import Resource
from apis.meta.storage.keys import object_key, resource_prefix
from apis.meta.values import Object
from quotaapi.apiserver.registry.rest import ListQuery
from storage.interface import Extract, Facts, Predicate

NAME = "metadata.name"
NAMESPACE = "metadata.namespace"

_SHARED: Final = 256
"""How many distinct sets of labels and fields are cached for sharing between objects. Objects in a namespace
often differ only in their name, and sharing saves 0.9 KB per object.
"""
_FEW_LABELS: Final = 16
"""Sets with more labels than this aren't shared, which keeps the cache's size in bytes bounded."""


def extract(resource: Resource) -> Extract:
    """Returns a function that extracts an object's `Facts`: the labels and fields that the watch cache keeps
    decoded.
    """
    fields = (NAMESPACE, *resource.selectable_fields)
    readers = (*resource.selectable_fields.values(), *resource.indexes.values())

    @lru_cache(maxsize=_SHARED)
    def shared(*values: Any) -> tuple[Mapping[str, str], Mapping[str, tuple[str, ...]]]:
        indexes = dict(zip(resource.indexes, values[len(fields) :], strict=True))
        return dict(zip(fields, values, strict=False)), indexes

    def facts(_key: str, obj: Object) -> Facts:
        metadata = obj["metadata"]
        selectable, indexes = shared(metadata.get("namespace", ""), *[of(obj) for of in readers])
        labels = metadata.get("labels") or {}
        if len(labels) <= _FEW_LABELS:
            labels = _shared_labels(*labels.items())
        return Facts(
            labels, {NAME: metadata["name"], **selectable}, indexes, metadata.get("generation", 0)
        )

    return facts


@lru_cache(maxsize=_SHARED)
def _shared_labels(*labels: tuple[str, str]) -> Mapping[str, str]:
    return dict(labels)


def extracts(resources: Iterable[Resource]) -> Mapping[str, Extract]:
    """Returns the result of `extract` for each stored kind, keyed by the kind's storage key prefix."""
    return {
        resource_prefix(resource.group, resource.plural): extract(resource)
        for resource in resources
        if resource.is_stored
    }


def predicate(query: ListQuery) -> Predicate | None:
    """Returns the query's selectors as a predicate, or None if everything matches."""
    labels = query.labels
    fields = query.fields
    if labels.empty and fields.empty:
        return None
    if fields.empty:
        return lambda facts: labels.matches(facts.labels)
    if labels.empty:
        return lambda facts: fields.matches(facts.fields)
    return lambda facts: labels.matches(facts.labels) and fields.matches(facts.fields)


def single_key(resource: Resource, namespace: str, query: ListQuery) -> str | None:
    """Returns the storage key of the only object that can match, if the query is a consistent list that
    selects one name.

    Returns None for paginated queries and queries at a specific resourceVersion, which are served as ordinary
    lists.
    """
    if query.limit or query.continue_token or query.resource_version is not None or query.match:
        return None
    name = query.fields.exact(NAME)
    if not name or "/" in name:
        return None
    if not resource.namespaced:
        return object_key(resource.group, resource.plural, "", name)
    namespace = namespace or query.fields.exact(NAMESPACE) or ""
    if not namespace or "/" in namespace:
        return None
    return object_key(resource.group, resource.plural, namespace, name)
