"""Reads admission configuration from the cluster. A server uses this source if it runs behind kube-apiserver.

A resource is only watched if a plugin asks for it, so a disabled plugin needs no permissions. While
kube-apiserver is unreachable, the last known configuration stays in effect.
"""

from collections.abc import Callable, Iterable, Sequence

from prometheus_client import Metric

from admission.policy.registration.configuration_source import (
    API_VERSION,
    PLURALS,
    POLICIES,
    Changed,
    Followers,
    ParamKind,
    Params,
)
from apis.meta import metrics
from apis.meta.values import Object
from quotaapi.apiserver.admission_sources.cluster_collection import ClusterCollection
from quotaapi.apiserver.admission_sources.cluster_params import ClusterParams, Spawn
from quotaapi.kube.api_client import KubeClient

_WATCH_UP = metrics.sampled(
    "quotaapi_admission_cluster_watch_up",
    "1 while the cluster's admission configuration at this API path can be read.",
    ("path",),
)


class ClusterSource:
    """A ConfigurationSource backed by informers. It also collects metrics about their health."""

    def __init__(self, client: KubeClient, spawn: Spawn) -> None:
        self._client = client
        self._spawn = spawn
        self._informers: dict[str, ClusterCollection] = {}
        self._params = ClusterParams(client, spawn)
        self._followers = Followers()
        self._followers.follow(POLICIES, self._forget_unused_params)

    def follow(self, kind: str, changed: Changed) -> None:
        path = f"/apis/{API_VERSION}/{PLURALS[kind]}"

        def publish() -> None:
            if self._informers[path].synced.is_set():
                self._followers.publish(kind, self._informers[path])

        self._followers.follow(kind, changed)
        self.require(path, publish)

    async def params(self, kind: ParamKind, namespace: str) -> Params:
        return await self._params.get(kind, namespace)

    def require(self, path: str, changed: Callable[[], None] = lambda: None) -> ClusterCollection:
        """Starts watching a collection and returns it. The server isn't ready until the collection has synced."""
        if path not in self._informers:
            self._informers[path] = ClusterCollection(self._client, path, changed)
            self._spawn(self._informers[path].run())
        return self._informers[path]

    def check(self) -> str:
        """Returns the reason why /readyz should fail, or an empty string if all required collections have synced.

        Params aren't checked, because a misconfigured param should affect only its own policy.
        """
        for informer in self._informers.values():
            if not informer.synced.is_set():
                return f"{informer.fault} (run `helm upgrade` or `quotaapi register` to grant the permissions)"
        return ""

    def collect(self) -> Iterable[Metric]:
        informers = (*self._informers.values(), *self._params.informers())
        yield _WATCH_UP.by({(informer.path,): int(not informer.fault) for informer in informers})

    def _forget_unused_params(self, policies: Sequence[Object]) -> None:
        named = (policy["spec"].get("paramKind") for policy in policies)
        self._params.keep_only({ParamKind(kind["apiVersion"], kind["kind"]) for kind in named if kind})
