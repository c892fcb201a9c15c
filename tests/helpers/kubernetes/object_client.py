"""Reads, creates and deletes a cluster's objects as kubectl does, but over a connection that stays open.

Each start of kubectl takes 0.1 to 0.3 seconds of CPU time, and the tests would need thousands.
"""

from argparse import ArgumentParser
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import requests
from requests.adapters import HTTPAdapter, Retry

from apis.meta.encoding.codec import encode_sorted
from apis.meta.fieldmanager.apply import LAST_APPLIED
from tests.helpers.network.pki import Pair

Object = dict[str, Any]

_TIMEOUT_SECONDS = 120
_DISCOVERY = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
_IN_BACKGROUND = {"propagationPolicy": "Background"}
_AS_APPLY = {"fieldManager": "kubectl-client-side-apply", "fieldValidation": "Strict"}
_SEEN_BY_OTHERS = (
    *("cronjobs", "daemonsets", "deployments", "jobs", "replicasets", "statefulsets", "pods", "podtemplates"),
    *("persistentvolumeclaims", "resourceclaims", "services"),
    *("shoots", "quotaclaims", "quotarequests", "cloudaccounts", "shootlimitranges", "squota"),
)
"""The namespaced objects that keep controllers busy, or that another test's Meter, scheduler or report would find."""
_FLAGS = ArgumentParser(allow_abbrev=False, exit_on_error=False)
_FLAGS.add_argument("words", nargs="+")
_FLAGS.add_argument("-n", "--namespace", default="default")
_FLAGS.add_argument("-A", "--all-namespaces", dest="namespace", action="store_const", const="")
_FLAGS.add_argument("-l", "--selector")
_FLAGS.add_argument("--field-selector")


@dataclass(frozen=True, slots=True)
class _Resource:
    api_version: str
    kind: str
    plural: str
    is_namespaced: bool

    def path(self, namespace: str) -> str:
        root = "apis" if "/" in self.api_version else "api"
        scope = f"/namespaces/{namespace}" if namespace and self.is_namespaced else ""
        return f"/{root}/{self.api_version}{scope}/{self.plural}"

    def as_printed(self, obj: Object) -> Object:
        obj.get("metadata", {}).pop("managedFields", None)
        return {"apiVersion": self.api_version, "kind": self.kind} | obj


class ObjectClient:
    """Its methods fail the test if kube-apiserver refuses a request."""

    def __init__(self, url: str, authority: Path, user: Pair) -> None:
        self._url = url
        self._session = requests.Session()
        self._session.trust_env = False
        self._session.verify = str(authority)
        self._session.cert = (str(user.cert), str(user.key))
        # Like kubectl, it only repeats a request whose answer has a Retry-After.
        self._session.mount(url, HTTPAdapter(max_retries=Retry(10, connect=0, read=0, allowed_methods=None)))
        self._resources: dict[str, list[_Resource]] = {}

    def close(self) -> None:
        self._session.close()

    def is_ready(self, url: str) -> bool:
        """Reports whether the kube-apiserver at `url` is listening and ready."""
        try:
            return self._session.get(f"{url}/readyz", timeout=_TIMEOUT_SECONDS).ok
        except requests.ConnectionError:
            return False

    def get(self, *arguments: str) -> Object:
        """Returns what `kubectl get -o json ARGUMENTS` prints. It knows the flags for namespaces and selectors."""
        flags = _FLAGS.parse_intermixed_args(arguments)
        query = {"labelSelector": flags.selector, "fieldSelector": flags.field_selector}
        wanted = list(self._wanted(flags.words))
        items = []
        for resource, name in wanted:
            path = resource.path(flags.namespace)
            found = [self._send("GET", f"{path}/{name}")] if name else self._send("GET", path, params=query)["items"]
            items += map(resource.as_printed, found)
        return items[0] if len(wanted) == 1 and name else {"apiVersion": "v1", "kind": "List", "items": items}

    def discard(self, *arguments: str) -> None:
        """Acts like `kubectl delete --ignore-not-found --wait=false ARGUMENTS`. A kind without names means `--all`."""
        flags = _FLAGS.parse_intermixed_args(arguments)
        assert (flags.selector, flags.field_selector) == (None, None), "use kubectl to delete by selector"
        for resource, wanted in self._wanted(flags.words):
            path = resource.path(flags.namespace)
            names = [wanted] if wanted else [obj["metadata"]["name"] for obj in self._send("GET", path)["items"]]
            for name in names:
                self._send("DELETE", f"{path}/{name}", json=_IN_BACKGROUND, may_be_missing=True)

    def vacate(self, namespace: str) -> None:
        """Removes a namespace's labels, and deletes the objects in it that could affect other tests."""
        path = f"/api/v1/namespaces/{namespace}"
        no_labels = {
            "json": {"metadata": {"labels": None}},
            "headers": {"Content-Type": "application/merge-patch+json"},
        }
        if self._send("PATCH", path, may_be_missing=True, **no_labels):
            for resource, _ in self._wanted([",".join(_SEEN_BY_OTHERS)]):
                self._send("DELETE", resource.path(namespace), json=_IN_BACKGROUND)

    def try_apply(self, manifest: Object) -> bool:
        """Acts like `kubectl apply`. Returns False instead if that may have to change an existing object."""
        group = manifest["apiVersion"].rpartition("/")[0]
        (preferred,) = self._named(f"{manifest['kind']}.{group}")
        metadata = manifest["metadata"]
        namespace = metadata.get("namespace") or "default"
        path = replace(preferred, api_version=manifest["apiVersion"]).path(namespace)
        metadata = {name: value for name, value in metadata.items() if name != "namespace"}
        if preferred.is_namespaced:
            metadata["namespace"] = namespace
        obj = _with_last_applied(manifest | {"metadata": metadata})
        if stored := self._send("GET", f"{path}/{metadata['name']}", may_be_missing=True):
            return _contains(stored, obj)
        self._send("POST", path, params=_AS_APPLY, json=obj)
        return True

    def _send(self, method: str, path: str, *, may_be_missing: bool = False, **options: Any) -> Object:
        response = self._session.request(method, self._url + path, timeout=_TIMEOUT_SECONDS, **options)
        if may_be_missing and response.status_code == 404:
            return {}
        assert response.ok, f"{method} {path}: {response.text}"
        return response.json()

    def _wanted(self, words: Sequence[str]) -> Iterator[tuple[_Resource, str]]:
        """Yields the resource and name of each object in kubectl's arguments. An empty name means all objects."""
        first, *names = words
        if "/" in first:
            pairs = [word.split("/") for word in words]
        else:
            pairs = [[kind, name] for kind in first.split(",") for name in names or [""]]
        for kind, name in pairs:
            yield from ((resource, name) for resource in self._named(kind))

    def _named(self, name: str) -> list[_Resource]:
        """Returns the resource with this plural, singular or short name, or the resources in this category."""
        if name not in self._resources:
            self._discover()
        assert name in self._resources, f"the cluster has no resource {name}"
        return self._resources[name]

    def _discover(self) -> None:
        categories = defaultdict(list)
        for root in ("/api", "/apis"):
            for group in self._send("GET", root, headers={"Accept": _DISCOVERY})["items"]:
                domain = group["metadata"].get("name", "")
                for version in group["versions"]:
                    api_version = f"{domain}/{version['version']}".removeprefix("/")
                    for entry in version.get("resources", ()):
                        kind = entry["responseKind"]["kind"]
                        resource = _Resource(api_version, kind, entry["resource"], entry["scope"] == "Namespaced")
                        for name in (resource.plural, kind, kind.lower(), *entry.get("shortNames", ())):
                            self._resources.setdefault(name, [resource])
                            self._resources.setdefault(f"{name}.{domain}", [resource])
                        for category in entry.get("categories", ()):
                            categories[category].append(resource)
        self._resources |= categories


def _with_last_applied(obj: Object) -> Object:
    def annotated(annotations: Object) -> Object:
        return obj | {"metadata": obj["metadata"] | {"annotations": annotations}}

    own = {name: value for name, value in obj["metadata"].get("annotations", {}).items() if name != LAST_APPLIED}
    return annotated(own | {LAST_APPLIED: encode_sorted(annotated(own)).decode() + "\n"})


def _contains(stored: object, wanted: object) -> bool:
    if isinstance(stored, dict) and isinstance(wanted, dict):
        return all(name in stored and _contains(stored[name], value) for name, value in wanted.items())
    if isinstance(stored, list) and isinstance(wanted, list):
        return len(stored) == len(wanted) and all(map(_contains, stored, wanted, strict=True))
    return stored == wanted
