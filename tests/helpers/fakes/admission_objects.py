"""What admission reads from the fake kube-apiserver: discovery, and lists in pages."""

from admission.policy.registration.configuration_source import API_VERSION, PLURALS
from apis.meta.values import Object

PAGE = 2

KINDS = {
    **{plural: (API_VERSION, kind) for kind, plural in PLURALS.items()},
    "resourcequotas": ("v1", "ResourceQuota"),
    "limits": ("example.com/v1", "Limit"),
    "ceilings": ("example.com/v1", "Ceiling"),
}
"""plural -> apiVersion, kind."""

DISCOVERY = {
    "/apis/example.com/v1": [
        {"name": "limits/status", "kind": "Limit", "namespaced": True, "verbs": ["get"]},
        {"name": "limits", "kind": "Limit", "namespaced": True, "verbs": ["list", "watch"]},
        {"name": "ceilings", "kind": "Ceiling", "namespaced": False, "verbs": ["list", "watch"]},
    ]
}

Key = tuple[str, str, str]
"""Plural, namespace, name."""


def key_of(obj: Object) -> Key:
    plural = next(plural for plural, (_, kind) in KINDS.items() if kind == obj["kind"])
    return plural, obj["metadata"].get("namespace", ""), obj["metadata"]["name"]


def page(objects: dict[Key, Object], path: list[str], start: int, version: str) -> Object:
    """As in lists of built-in kinds, items have neither apiVersion nor kind."""
    api_version, kind = KINDS[path[-1]]
    items = [
        {field: value for field, value in obj.items() if field not in ("apiVersion", "kind")}
        for (plural, namespace, _), obj in objects.items()
        if plural == path[-1] and ("namespaces" not in path or namespace == path[-2])
    ]
    end = start + PAGE
    metadata = {"resourceVersion": version, "continue": str(end) if items[end:] else ""}
    return {"apiVersion": api_version, "kind": f"{kind}List", "metadata": metadata, "items": items[start:end]}
