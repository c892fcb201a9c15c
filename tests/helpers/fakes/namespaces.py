"""An in-memory stand-in for a cluster's Namespaces."""

from collections.abc import Callable, Mapping

from apis.meta.values import Object


class FakeNamespaces:
    """A fake NamespaceSource. Changes to `cluster` are copied to `cached` immediately, unless `lags` is set."""

    def __init__(self) -> None:
        self.cluster: dict[str, Object] = {}
        self.cached: dict[str, Object] = {}
        self.lags = False
        self.on_change: Callable[[], None] = lambda: None

    def put(self, name: str, labels: Mapping[str, str], uid: str = "first") -> None:
        self.cluster[name] = {"metadata": {"name": name, "uid": uid, "labels": dict(labels)}}
        self._deliver()

    def remove(self, name: str) -> None:
        del self.cluster[name]
        self._deliver()

    def _deliver(self) -> None:
        if not self.lags:
            self.cached = dict(self.cluster)
            self.on_change()

    async def namespace(self, name: str) -> Object | None:
        return self.cached.get(name) or self.cluster.get(name)

    async def live_namespace(self, name: str) -> Object | None:
        return self.cluster.get(name)

    def known_namespaces(self) -> Mapping[str, Object]:
        return self.cached
