"""The storage keys of any API group, relative to the server's etcd prefix.

    {group}/{resource}/{namespace}/{name}     a namespaced object
    {group}/{resource}/{name}                 a cluster-scoped object
    .{anything}                               a hidden record: the watch cache holds it, but no client sees it
    ~{anything}                               a hidden record that the watch cache does not hold

Names and namespaces have been validated: they are not empty and contain no slash.
"""

INTERNAL = ".internal/"
"""The prefix of the server's markers and leases."""

UNCACHED = "~"
"""Sorts after all other keys, so that the watch cache is loaded without reading these."""

_HIDDEN = (".", UNCACHED)


def object_key(group: str, resource: str, namespace: str, name: str) -> str:
    """Return an object's key; `namespace` is empty for cluster-scoped objects."""
    if namespace:
        return f"{group}/{resource}/{namespace}/{name}"
    return f"{group}/{resource}/{name}"


def resource_prefix(group: str, resource: str, namespace: str = "") -> str:
    """Return the common prefix of a resource's keys, in one namespace if given. It ends in a slash."""
    return f"{group}/{resource}/{namespace}/" if namespace else f"{group}/{resource}/"


def resource_prefix_of(key: str) -> str:
    """Return the `resource_prefix` that a key or a longer prefix starts with; empty if there is none."""
    return "" if key.startswith(_HIDDEN) else key[: key.find("/", key.find("/") + 1) + 1]


def group_resource_of(key: str) -> tuple[str, str]:
    """Return the group and resource of a key or prefix; both are empty if it is not an object's."""
    group, _, resource = resource_prefix_of(key).removesuffix("/").partition("/")
    return group, resource


def namespace_prefix_of(key: str) -> str:
    """Return the `resource_prefix` of an object's key, including the namespace if the object has one."""
    return key[: key.rfind("/") + 1]
