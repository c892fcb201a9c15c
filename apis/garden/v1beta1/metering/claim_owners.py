"""Finds a claim's owners: the Meter that counts its object, and the Shoot in `spec.shootRef`.

If either owner is deleted, the server releases the claim.
"""

import hashlib
import re
from collections.abc import Iterable
from typing import Final, NamedTuple

from apis.garden.storage_keys import object_key
from apis.group import GROUP
from apis.meta.encoding import codec
from apis.meta.unstructured import at, is_terminating, list_at, own_namespace, text_at
from apis.meta.values import Object

METER_FINALIZER: Final = f"quota.{GROUP}/metered"
"""The finalizer on the claims that a meter maintains. It ties a claim to the Meter for its `spec.objectRef`."""

RESERVATIONS: Final = f"quota.{GROUP}/reservations"
"""The annotation in which a meter records the admitted requests that might still be stored."""

METERED_PREFIX: Final = "metered."
"""The name prefix of the claims that a meter maintains. Only claims with a cluster can have such names."""

OWNER_INDEX: Final = "owner"
"""The name of the watch cache index that finds objects by their `Owner`. Look an owner up as `str(owner)`."""

CLUSTER_INDEX: Final = "cluster"
"""The name of the watch cache index that finds a cluster's claims in one namespace, as `NAMESPACE/CLUSTER`."""

SHARED_CLUSTERS_SPACE: Final = "shared clusters"
SHOOTS_SPACE: Final = "shoots"

_READABLE_LENGTH: Final = 60
_DIGEST_LENGTH: Final = 32
"""The length of the hash in a claim's name. It is long enough that tenants can't construct a collision."""


class Owner(NamedTuple):
    """Identifies a claim's owner, which is a Meter or a Shoot.

    `key` is the owner's storage key. An empty `uid` matches any object with that key.
    """

    key: str
    uid: str = ""

    def __str__(self) -> str:
        return f"{self.key} {self.uid}"

    @classmethod
    def parse(cls, text: str) -> Owner:
        key, _, uid = text.partition(" ")
        return cls(key, uid)


def meter_name(group: str, resource: str) -> str:
    return f"{resource}.{group}" if group else resource


def resource_of(claim: Object) -> str:
    """Returns the resource type of a claim's object, such as `pods`.

    This is also the name of the Meter for that resource.
    """
    ref = at(claim, "spec", "objectRef")
    return meter_name(text_at(ref, "group"), text_at(ref, "resource"))


def metered_name(cluster: str, group: str, resource: str, namespace: str, name: str) -> str:
    """Returns the name that the meter gives to an object's claim, such as `metered.pods-web-0-<digest>`."""
    identity = codec.encode([cluster, group, resource, namespace, name])
    readable = re.sub("[^a-z0-9]+", "-", f"{resource}-{name}".lower())
    digest = hashlib.sha256(identity).hexdigest()[:_DIGEST_LENGTH]
    return f"{METERED_PREFIX}{readable[:_READABLE_LENGTH].strip('-')}-{digest}"


def is_metered(claim: Object | None) -> bool:
    return METER_FINALIZER in list_at(claim, "metadata", "finalizers")


def has_other_finalizers(claim: object) -> bool:
    """Reports whether a claim would remain after it is released, and so would keep its charge."""
    return any(name != METER_FINALIZER for name in list_at(claim, "metadata", "finalizers"))


def space_of(claim: Object) -> str:
    """Returns the part of the server's memory that a meter's claim counts towards, or "" for any other claim.

    Neither the name nor `spec.shootRef` can change, and `ClaimRights` keeps tenants out of `SHARED_CLUSTERS_SPACE`.
    """
    if not text_at(claim, "metadata", "name").startswith(METERED_PREFIX):
        return ""
    return SHOOTS_SPACE if at(claim, "spec", "shootRef") else SHARED_CLUSTERS_SPACE


def meter_of(claim: Object) -> Owner | None:
    return Owner(object_key("meters", "", resource_of(claim))) if is_metered(claim) else None


def shoot_of(claim: Object) -> Owner | None:
    ref = at(claim, "spec", "shootRef")
    return None if ref is None else shoot_owner(own_namespace(claim), ref)


def shoot_owner(namespace: str, ref: object) -> Owner:
    """Converts a Shoot reference with a `name` and a `uid` to an `Owner`."""
    return Owner(object_key("shoots", namespace, text_at(ref, "name")), text_at(ref, "uid"))


def owner_index(claim: Object) -> tuple[str, ...]:
    """Returns a claim's Meter and Shoot, under which it is listed in the watch cache's `OWNER_INDEX`.

    The index finds the claims to release when a Meter or a Shoot is deleted. A claim that is already
    terminating, and no longer has the meter's finalizer, doesn't need to be released. Its result is empty.
    """
    if _is_released(claim):
        return ()
    return tuple(str(owner) for owner in (meter_of(claim), shoot_of(claim)) if owner)


def cluster_index(claim: Object) -> tuple[str, ...]:
    """Returns a claim's value in `CLUSTER_INDEX`, unless it has no cluster, or is released and empty."""
    cluster = text_at(claim, "spec", "objectRef", "cluster")
    has_ended = _is_released(claim) and not (at(claim, "status", "running") or at(claim, "status", "charged"))
    return (f"{own_namespace(claim)}/{cluster}",) if cluster and not has_ended else ()


def namespaces_by_cluster(index_values: Iterable[str]) -> dict[str, set[str]]:
    """Returns the namespaces in which each cluster has claims, given all values of `CLUSTER_INDEX`."""
    namespaces: dict[str, set[str]] = {}
    for value in index_values:
        namespace, _, cluster = value.partition("/")
        namespaces.setdefault(cluster, set()).add(namespace)
    return namespaces


def _is_released(claim: Object) -> bool:
    return is_terminating(claim) and not is_metered(claim)
