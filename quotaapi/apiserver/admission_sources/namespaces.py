"""Caches the cluster's namespaces for the admission plugins that need them.

The cache can lag behind the cluster. Like kube-apiserver's NamespaceLifecycle plugin, we therefore ask the
cluster directly in two cases:

* The namespace isn't in the cache. It might have just been created.
* The namespace was terminating or deleted within the last 30 seconds, and now the cache shows it as active.
"""

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Final, Protocol

from cachetools import TTLCache

from admission.cluster_lookups import NamespacePhase
from admission.policy.registration.configuration_source import Namespaces
from apis.meta.types.names import dns1123_label
from apis.meta.unstructured import dict_at, is_terminating
from apis.meta.values import Object, valueclass
from quotaapi.kube.informer import Informer
from quotaapi.kube.keys import Key
from quotaapi.kube.kube_api import KubeApi
from quotaapi.kube.review_cache import ReviewCache

if TYPE_CHECKING:  # A stand-alone server does not load the `kubernetes` library.
    from quotaapi.kube.api_client import KubeClient

PATH: Final = "/api/v1/namespaces"

FORCE_LIVE_LOOKUP_SECONDS: Final = 30.0
"""How long a namespace counts as recently terminated.

If the cache shows the namespace as active during this time, we ask the cluster to confirm it, as
kube-apiserver does.
"""
MAX_TERMINATED: Final = 1000


class NamespaceSource(Namespaces, Protocol):
    """Provides Namespace objects, either from the cluster or from `--admission-manifests-dir`."""

    on_change: Callable[[], None]
    """A callback that is called whenever a Namespace changes."""

    async def live_namespace(self, name: str) -> Object | None:
        """Like `namespace`, but bypasses any cache, so the result is at least as recent as this call."""

    def known_namespaces(self) -> Mapping[str, Object] | None:
        """Returns all Namespaces, keyed by name. Returns None if the cache may be out of date."""


@valueclass
class Namespace:
    """A cached namespace. `obj` is the Namespace object without its managedFields."""

    phase: NamespacePhase
    obj: Object


class ClusterNamespaces:
    """Looks up the cluster's namespaces. Admission plugins and namespace selectors use this class.

    The caller must run `informer`.
    """

    def __init__(
        self, client: KubeClient, api: KubeApi, *, monotonic: Callable[[], float], spawn: Callable[..., object]
    ) -> None:
        self._api = api
        self.on_change: Callable[[], None] = lambda: None
        self.informer = Informer(client, PATH, _namespace, self._changed, listed=self._listed)
        self._terminated: TTLCache[str, None] = TTLCache(MAX_TERMINATED, FORCE_LIVE_LOOKUP_SECONDS, timer=monotonic)
        # Concurrent requests share a lookup; its result is not cached.
        self._lookups = ReviewCache[str, Namespace | None](lambda _name: 0.0, size=1, monotonic=monotonic, spawn=spawn)

    def check(self) -> str:
        """Returns the reason why /readyz should fail, or an empty string if the namespaces have been listed.

        One successful list is enough, because a namespace that is missing from the cache is looked up
        directly.
        """
        return "" if self.informer.synced.is_set() else self.informer.fault

    async def phase(self, name: str) -> NamespacePhase | None:
        found = await self._find(name)
        return None if found is None else found.phase

    async def annotation(self, name: str, key: str) -> str | None:
        found = await self._find(name)
        return None if found is None else dict_at(found.obj, "metadata", "annotations").get(key)

    async def namespace(self, name: str) -> Object | None:
        found = await self._find(name)
        return None if found is None else found.obj

    async def live_namespace(self, name: str) -> Object | None:
        # Don't share a lookup that is already in progress, because its result may predate this call.
        found = None if dns1123_label(name) else await self._look_up(name)
        return None if found is None else found.obj

    def known_namespaces(self) -> Mapping[str, Object] | None:
        values = self.informer.values
        return None if self.informer.fault else {key.name: cached.obj for key, cached in values.items()}

    async def _find(self, name: str) -> Namespace | None:
        cached = self.informer.values.get(Key("", name))
        if cached is not None and not (cached.phase is NamespacePhase.ACTIVE and name in self._terminated):
            return cached
        if dns1123_label(name):
            return None  # An invalid name cannot exist, and must not become part of a path.
        return await self._lookups.get(name, lambda: self._look_up(name))

    async def _look_up(self, name: str) -> Namespace | None:
        found = await self._api.find(f"{PATH}/{name}")
        return None if found is None else _namespace(found)

    def _listed(self) -> None:
        self.on_change()  # `known_namespaces` may have been None during the list.

    def _changed(self, key: Key, _before: Namespace | None) -> None:
        found = self.informer.values.get(key)
        if found is None or found.phase is NamespacePhase.TERMINATING:
            self._terminated[key.name] = None
        self.on_change()


def _namespace(item: Mapping[str, Any]) -> Namespace:
    phase = _phase(item)
    metadata = {key: value for key, value in item["metadata"].items() if key != "managedFields"}
    obj = {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": metadata,
        "spec": item.get("spec", {}),
        "status": {**item.get("status", {}), "phase": phase.value},
    }
    return Namespace(phase, obj)


def _phase(namespace: Mapping[str, Any]) -> NamespacePhase:
    """Returns the phase. A namespace with a deletionTimestamp is terminating, whatever its status says."""
    if is_terminating(namespace):
        return NamespacePhase.TERMINATING
    phase = namespace.get("status", {}).get("phase")
    return NamespacePhase.TERMINATING if phase == NamespacePhase.TERMINATING else NamespacePhase.ACTIVE
