"""Converts between the three ways to refer to a quota.

a reference     QuotaRef("finance", "research")               in code
a full name     finance/research                              in messages, reports, indexes and the history
a storage key   garden.sapcloud.io/quotas/finance/research    in transactions and ledgers
"""

from typing import NamedTuple

from apis.garden.storage_keys import object_key, split_object_key
from apis.meta.unstructured import own_namespace
from apis.meta.values import ReadOnlyObject


class QuotaRef(NamedTuple):
    """The namespace and name of a quota. `str()` returns its full name."""

    namespace: str
    name: str

    @classmethod
    def to(cls, quota: ReadOnlyObject) -> QuotaRef:
        """Returns the reference to a Quota. For an object with a `spec.quotaRef`, use `quota_of` instead."""
        return cls(own_namespace(quota), quota["metadata"]["name"])

    @classmethod
    def parse(cls, full_name: str) -> QuotaRef:
        """Splits a full name, without validating it. If it has no slash, the result's `name` is empty."""
        namespace, _, name = full_name.partition("/")
        return cls(namespace, name)

    @classmethod
    def of_key(cls, key: str) -> QuotaRef:
        """Parses a Quota's storage key. Raises ValueError if it isn't the key of an object."""
        _, namespace, name = split_object_key(key)
        return cls(namespace, name)

    @property
    def key(self) -> str:
        """The Quota's storage key."""
        return object_key("quotas", self.namespace, self.name)

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


def referenced_name(field: ReadOnlyObject | None) -> str:
    """Returns the full name in an API field such as `quotaRef`, or an empty string if the field is absent."""
    return str(QuotaRef(field["namespace"], field["name"])) if field else ""
