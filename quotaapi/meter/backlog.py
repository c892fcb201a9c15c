"""Tracks the backlog: objects that already exist in the cluster, but haven't been charged yet.

Quotas are checked against the sum of the claims. As long as existing objects have no claims, a full quota
looks empty, and would admit the same amount a second time. A backlog can arise in three situations. In each
of them, the inventory (the cache of a Meter's objects and claims) looks for objects without a claim:

* The meter starts working on a Meter. The objects existed before, or were created while the webhook wasn't
  being called.
* The meter lists the claims again. The server's etcd may have been restored from a backup.
* A namespace's labels change. The Meter may select the namespace now.

If an object lacks its claim at any other time, that is ordinary lag and doesn't count as a backlog. An object
doesn't count either if it can't be priced, or if the server refuses its claim. Waiting wouldn't help such an
object, and the Meter's status reports both cases.

While there is a backlog:

* The Meter is not `Ready`.
* Meters that fail closed refuse new usage of the metrics that the uncharged objects use. This affects the
  namespaces of those objects, and any namespace that shares a quota with them. The webhook waits briefly
  before it refuses, because the watch may simply not have delivered a new object's claim yet.
* The controller charges the backlog with dedicated workers, which take the namespaces in turn. That way, a
  large backlog delays neither a small one nor the release of quota.

Claims for the backlog are created from the cache, which is safe because creating a claim can't lower a
charge. The cache may still contain an object that has just ended. That object is charged, and keeps spending,
until the watch reports its end. If the Meter has expressions, each object is read from the cluster instead,
because its price may depend on other caches.

Each replica finds the backlog independently, and nothing about it is stored.
"""

from collections.abc import Iterable, Iterator
from itertools import islice

from quotaapi.kube.keys import Key


class Backlog:
    """The objects that haven't been charged yet.

    For each namespace, it stores the keys of these objects and the metrics that they use.
    """

    def __init__(self) -> None:
        self._keys: dict[str, set[Key]] = {}
        self._metrics: dict[str, set[str]] = {}

    def __bool__(self) -> bool:
        return bool(self._keys)

    def __contains__(self, key: Key) -> bool:
        return key in self._keys.get(key.namespace, ())

    def add(self, key: Key, metrics: Iterable[str]) -> None:
        self._keys.setdefault(key.namespace, set()).add(key)
        self._metrics.setdefault(key.namespace, set()).update(metrics)

    def discard(self, key: Key) -> None:
        if key in self:
            self._keys[key.namespace].remove(key)
            if not self._keys[key.namespace]:
                del self._keys[key.namespace], self._metrics[key.namespace]

    def some(self, namespace: str, count: int) -> list[Key]:
        """Returns up to `count` keys from one namespace.

        The keys are in hash order, which differs between processes, so replicas rarely duplicate each other's
        work.
        """
        return list(islice(self._keys.get(namespace, ()), count))

    def namespaces(self, metrics: Iterable[str]) -> Iterator[str]:
        """Yields each namespace in which an uncharged object uses at least one of the `metrics`.

        The recorded usage of these namespaces may be too low.
        """
        wanted = set(metrics)
        return (name for name, lacking in self._metrics.items() if not lacking.isdisjoint(wanted))
