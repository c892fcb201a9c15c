"""Watches the parameter objects (params) of admission policies.

Params can be of any kind that the cluster serves.

Most policies in a cluster are for other API groups, so nothing is watched until a request needs it.

The params of one kind are watched separately in each namespace, but only for the first few namespaces. This
saves memory, because params usually live in a single namespace, and a cluster-wide watch might cache all of
the cluster's ConfigMaps. Every watch uses a connection, however, so any further namespaces share one
cluster-wide watch.
"""

import asyncio
import time
from collections.abc import Callable, Collection, Coroutine, Iterator
from contextlib import suppress
from typing import Any, Final

from admission.policy.registration.configuration_source import ParamKind, Params, unknown_param_kind
from apis.meta import errors
from apis.meta.types.names import dns1123_label
from apis.meta.unstructured import list_at
from apis.meta.values import Object
from quotaapi.apiserver.admission_sources.cluster_collection import ClusterCollection
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.availability import KubeApiserverHealth, MonitoredKubeApi
from quotaapi.kube.review_cache import TTL_SECONDS, ReviewCache

SEPARATE_NAMESPACES: Final = 3
"""The number of namespaces per kind that get a watch of their own."""
SYNC_SECONDS: Final = 10.0
"""How long a request waits for an informer's initial list."""
_DISCOVERED_KINDS: Final = 1000

Spawn = Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]]
"""A function that starts a background task, which is cancelled when the server stops.

It raises StatusError if the server has already stopped.
"""


class ClusterParams:
    """Serves policy params from informers, which it starts on demand."""

    def __init__(self, client: KubeClient, spawn: Spawn) -> None:
        self._client = client
        self._spawn = spawn
        # Use a separate health tracker, because an outage of another aggregated API server must not make this
        # one unready.
        self._api = MonitoredKubeApi(client, KubeApiserverHealth())
        self._discovery = ReviewCache[ParamKind, Object | None](
            lambda _kind: TTL_SECONDS, size=_DISCOVERED_KINDS, monotonic=time.monotonic, spawn=spawn
        )
        self._resources: dict[ParamKind, Object | None] = {}
        self._watches: dict[ParamKind, dict[str, tuple[ClusterCollection, asyncio.Task[None]]]] = {}

    def informers(self) -> Iterator[ClusterCollection]:
        for by_path in self._watches.values():
            yield from (informer for informer, _ in by_path.values())

    def keep_only(self, kinds: Collection[ParamKind]) -> None:
        self._resources = {kind: resource for kind, resource in self._resources.items() if kind in kinds}
        for kind in self._watches.keys() - kinds:
            for _, task in self._watches.pop(kind).values():
                task.cancel()

    async def get(self, kind: ParamKind, namespace: str) -> Params:
        """Implements `ConfigurationSource.params`."""
        resource = await self._discovery.get(kind, lambda: self._last_known(kind))
        if resource is None:
            raise unknown_param_kind(kind)
        if not resource["namespaced"]:
            namespace = ""
        elif dns1123_label(namespace):
            # An invalid name cannot exist, and must not become part of a path.
            return Params((), namespaced=True)
        informer = self._informer(kind, resource["name"], namespace)
        if not informer.synced.is_set():
            with suppress(TimeoutError):
                await asyncio.wait_for(informer.tried.wait(), SYNC_SECONDS)
        if not informer.synced.is_set():
            raise errors.service_unavailable(
                f"paramKind {kind.kind} is not yet synced to use for admission: quotaapi needs "
                f"permission to list and watch {resource['name']} of {kind.api_version}; see its "
                "log for details"
            )
        return Params(informer.in_namespace(namespace), resource["namespaced"])

    def _informer(self, kind: ParamKind, plural: str, namespace: str) -> ClusterCollection:
        watches = self._watches.setdefault(kind, {})
        path = f"{_root(kind)}/namespaces/{namespace}/{plural}"
        if not namespace or (path not in watches and len(watches) >= SEPARATE_NAMESPACES):
            path = f"{_root(kind)}/{plural}"
        if path not in watches:
            informer = ClusterCollection(self._client, path)
            watches[path] = (informer, self._spawn(informer.run()))
        return watches[path][0]

    async def _last_known(self, kind: ParamKind) -> Object | None:
        """Looks up a kind in API discovery, and falls back to the last known result if that fails.

        Without the fallback, a discovery error would disable any policy that has `failurePolicy: Ignore`.
        A 404 is not a failure. It means that the kind is gone, so its cached params are no longer used.
        """
        try:
            self._resources[kind] = await self._discover(kind)
        except errors.StatusError:
            if kind not in self._resources:
                raise
        return self._resources[kind]

    async def _discover(self, kind: ParamKind) -> Object | None:
        """Returns the APIResource for a kind, or None if the cluster doesn't serve it.

        A subresource can have the same kind as its resource. This method skips subresources by considering
        only the entries that support `watch`.
        """
        resources = list_at(await self._api.find(_root(kind)), "resources")
        same = (resource for resource in resources if resource["kind"] == kind.kind)
        return next((resource for resource in same if "watch" in (resource["verbs"] or ())), None)


def _root(kind: ParamKind) -> str:
    return f"/{'apis' if '/' in kind.api_version else 'api'}/{kind.api_version}"
