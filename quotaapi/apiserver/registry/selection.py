"""Compiles label and field selectors into predicates that the storage layer uses to filter objects.

A predicate doesn't look at a whole object, but only at its labels and selectable fields. These are called the
object's `Facts`, and this module also extracts them.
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
"""How many distinct sets of labels and fields are cached, so that objects with equal values can share one
dict.

Objects in a namespace often differ only in their name, and sharing saves 0.9 KB per object.
"""
_FEW_LABELS: Final = 16
"""The maximum number of labels in a shared set. This limits the cache's memory usage."""


def extract(resource: Resource) -> Extract:
    """Returns a function that extracts an object's `Facts`, which are its labels and selectable fields.

    The watch cache keeps these, so that it can evaluate selectors without decoding the object.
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
        generation = metadata.get("generation", 0)
        return Facts(labels, {NAME: metadata["name"], **selectable}, indexes, generation, resource.space(obj))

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
    if exact := fields.first_exact():
        # Each meter lists its few claims among those of all clusters, so a mismatch has to be cheap.
        name, value = exact
        return lambda facts: (
            facts.fields.get(name, "") == value and fields.matches(facts.fields) and labels.matches(facts.labels)
        )
    return lambda facts: labels.matches(facts.labels) and fields.matches(facts.fields)


def single_key(resource: Resource, namespace: str, query: ListQuery) -> str | None:
    """Returns an object's storage key if the query selects that one object by name, and None otherwise.

    The caller can then read the object directly instead of scanning the collection. This shortcut isn't used
    for queries that are paginated or specify a resourceVersion.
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
