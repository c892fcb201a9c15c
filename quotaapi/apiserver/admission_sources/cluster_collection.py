"""A cached copy of one of the cluster's collections. Admission can query the copy by namespace."""

from collections.abc import Callable, Iterator, Sequence

from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.informer import Informer, without_managed_fields
from quotaapi.kube.keys import Key


class ClusterCollection(Informer[Object]):
    """An informer that caches complete objects and indexes them by namespace.

    If the cluster doesn't serve the resource yet, the collection is simply empty.
    """

    def __init__(self, client: KubeClient, path: str, updated: Callable[[], None] = lambda: None) -> None:
        super().__init__(client, path, without_managed_fields, self._index, updated=updated, optional=True)
        self._by_namespace: dict[str, set[Key]] = {}

    def __iter__(self) -> Iterator[Object]:
        return iter(self.values.values())

    def in_namespace(self, namespace: str) -> Sequence[Object]:
        """Returns the objects in a namespace, sorted by name.

        Pass an empty `namespace` to get cluster-scoped objects.
        """
        return [self.values[key] for key in sorted(self._by_namespace.get(namespace, ()))]

    def _index(self, key: Key, _before: Object | None) -> None:
        keys = self._by_namespace.setdefault(key.namespace, set())
        (keys.add if key in self.values else keys.discard)(key)
        if not keys:
            del self._by_namespace[key.namespace]
