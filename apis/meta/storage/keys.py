"""Builds and parses storage keys for any API group. All keys are relative to the server's etcd prefix.

    {group}/{resource}/{namespace}/{name}     a namespaced object
    {group}/{resource}/{name}                 a cluster-scoped object
    .{anything}                               a hidden record, which is cached but never shown to clients
    ~{anything}                               a hidden record that isn't kept in the watch cache

Names and namespaces are assumed to be valid, so they aren't empty and contain no slashes.
"""

INTERNAL = ".internal/"
"""The key prefix for the server's own markers and leases."""

UNCACHED = "~"
"""The key prefix for records that aren't kept in the watch cache.

It sorts after all other keys, so loading the cache can simply stop before it.
"""

_HIDDEN = (".", UNCACHED)


def object_key(group: str, resource: str, namespace: str, name: str) -> str:
    """Returns the storage key of an object. `namespace` is empty for cluster-scoped objects."""
    if namespace:
        return f"{group}/{resource}/{namespace}/{name}"
    return f"{group}/{resource}/{name}"


def resource_prefix(group: str, resource: str, namespace: str = "") -> str:
    """Returns the key prefix of a resource's objects, optionally within one namespace. It ends with a slash."""
    return f"{group}/{resource}/{namespace}/" if namespace else f"{group}/{resource}/"


def resource_prefix_of(key: str) -> str:
    """Returns the `{group}/{resource}/` part of a key or key prefix, or an empty string if there is none."""
    return "" if key.startswith(_HIDDEN) else key[: key.find("/", key.find("/") + 1) + 1]


def group_resource_of(key: str) -> tuple[str, str]:
    """Returns the API group and resource of a key or key prefix. Both are empty for a hidden record."""
    group, _, resource = resource_prefix_of(key).removesuffix("/").partition("/")
    return group, resource


def namespace_prefix_of(key: str) -> str:
    """Returns an object's key without the name: `{group}/{resource}/`, followed by `{namespace}/` if there is one."""
    return key[: key.rfind("/") + 1]
