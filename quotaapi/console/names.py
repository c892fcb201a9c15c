"""Names objects as the page and the plugin show them."""

from apis.garden.v1beta1.common import quota_of
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object


def key_of(obj: Object) -> tuple[str, str]:
    """Returns the namespace and the name of an object."""
    return own_namespace(obj), obj["metadata"]["name"]


def full_name(obj: Object) -> str:
    """Returns an object's `namespace/name`."""
    return "/".join(key_of(obj))


def quota_name_of(obj: Object) -> str:
    """Returns the `namespace/name` of the quota in an object's `spec.quotaRef`."""
    return "/".join(quota_of(obj))


def reported_quota(report: Object) -> str:
    """Returns the `namespace/name` of a UsageReport's quota."""
    return quota_name_of({"spec": report})
