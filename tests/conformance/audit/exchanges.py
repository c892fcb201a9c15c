"""Requests of all verbs, sent to kube-apiserver and to quotaapi, whose audit events must be equal.

Every request is sent in four namespaces. The policy gives each of them another audit level.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Final

import requests

from apis.group import GROUP, VERSION

Object = dict[str, Any]

TOKEN: Final = "auditor-token"
TOKENS: Final = f'{TOKEN},auditor,uid-1,"system:masters"\n'

USER_AGENT: Final = "auditor/1.0"

LEVELS: Final = ("None", "Metadata", "Request", "RequestResponse")

POLICY: Final[Object] = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "rules": [
        {"level": "None", "userGroups": ["system:serviceaccounts"]},
        *({"level": level, "namespaces": [f"audit-{level.lower()}"], "omitManagedFields": True} for level in LEVELS),
        {"level": "Metadata", "nonResourceURLs": ["/version", "/no-such-page*"]},
        {"level": "None"},
    ],
}

_COLLECTION: Final = f"/apis/{GROUP}/{VERSION}/namespaces/{{ns}}/quotas"
_ONE: Final = f"{_COLLECTION}/one"
_JSON: Final = "application/json"
_MERGE: Final = "application/merge-patch+json"
_JSON_PATCH: Final = "application/json-patch+json"
_APPLY: Final = "application/apply-patch+yaml"


def _quota(name: str, *, cpu: str = "10", **metadata: str) -> Object:
    return {
        "apiVersion": f"{GROUP}/{VERSION}",
        "kind": "Quota",
        "metadata": {"name": name, **metadata},
        "spec": {"scope": "project", "metrics": {"cpu": cpu}},
    }


@dataclass(frozen=True, slots=True)
class Exchange:
    """`body`: an object, or text that is sent as it is."""

    name: str
    method: str
    path: str
    body: Object | str | None = None
    content: str = _JSON
    headers: dict[str, str] = field(default_factory=dict)


IN_EACH_NAMESPACE: Final = (
    Exchange("create", "POST", _COLLECTION, _quota("one")),
    Exchange("create-again", "POST", _COLLECTION, _quota("one")),
    Exchange("create-elsewhere", "POST", _COLLECTION, _quota("two", namespace="elsewhere")),
    Exchange("create-unreadable", "POST", _COLLECTION, "{"),
    Exchange("get", "GET", _ONE),
    Exchange("get-missing", "GET", f"{_COLLECTION}/missing"),
    Exchange("list", "GET", f"{_COLLECTION}?limit=5"),
    Exchange("watch", "GET", f"{_COLLECTION}?watch=true&timeoutSeconds=1&resourceVersion=0"),
    Exchange("update-outdated", "PUT", _ONE, _quota("one", cpu="11", resourceVersion="1")),
    Exchange("merge-patch", "PATCH", _ONE, {"spec": {"metrics": {"cpu": "12"}}}, _MERGE),
    Exchange(
        "json-patch", "PATCH", _ONE, '[{"op": "replace", "path": "/spec/metrics/cpu", "value": "13"}]', _JSON_PATCH
    ),
    Exchange("apply", "PATCH", f"{_COLLECTION}/applied?fieldManager=audit", _quota("applied"), _APPLY),
    Exchange("patch-status", "PATCH", f"{_ONE}/status", {"status": {"conditions": []}}, _MERGE),
    Exchange("dry-run", "POST", f"{_COLLECTION}?dryRun=All", _quota("dry")),
    Exchange(
        "delete", "DELETE", _ONE, {"apiVersion": "v1", "kind": "DeleteOptions", "propagationPolicy": "Background"}
    ),
    Exchange("delete-missing", "DELETE", _ONE),
    Exchange("delete-collection", "DELETE", _COLLECTION),
)

OUTSIDE_NAMESPACES: Final = (
    Exchange("version", "GET", "/version"),
    Exchange("no-page", "GET", "/no-such-page/at/all"),
    Exchange("unauthenticated", "GET", "/version", headers={"Authorization": "Bearer unknown"}),
)


def audit_id(level: str, exchange: Exchange) -> str:
    return f"{level}-{exchange.name}"


def namespaces() -> Iterator[str]:
    return (f"audit-{level.lower()}" for level in LEVELS)


def send_all(url: str, authority: str) -> None:
    """`authority`: the file with the CA of the server's certificate."""
    with requests.Session() as session:
        session.trust_env = False
        session.verify = authority
        for level in LEVELS:
            for exchange in IN_EACH_NAMESPACE:
                path = exchange.path.format(ns=f"audit-{level.lower()}")
                _send(session, url + path, exchange, audit_id(level, exchange))
        for exchange in OUTSIDE_NAMESPACES:
            _send(session, url + exchange.path, exchange, audit_id("outside", exchange))


def _send(session: requests.Session, url: str, exchange: Exchange, identity: str) -> None:
    headers = {
        "Authorization": f"Bearer {TOKEN}",
        "User-Agent": USER_AGENT,
        "Accept": _JSON,
        "Content-Type": exchange.content,
        "Audit-Id": identity,
        **exchange.headers,
    }
    text = isinstance(exchange.body, str) or exchange.body is None
    session.request(
        exchange.method,
        url,
        headers=headers,
        data=exchange.body if text else None,
        json=None if text else exchange.body,
        timeout=30,
    )
