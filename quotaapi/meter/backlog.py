"""The objects that exist without a claim, although no write of them is under way.

Quotas are checked against what is charged. While existing objects are not charged, a full quota looks empty, and would
admit as much again. That can begin at three moments, at each of which the inventory looks for such objects:

    the meter starts on a Meter     the objects were there before, or came while no webhook was called
    it lists the claims anew        the server's etcd may have been restored from a backup
    a namespace is relabelled       the Meter may select it now

An object that lacks its claim at any other time is ordinary lag, and no backlog. Nor is an object that cannot be priced,
or whose claim the server refuses: waiting would not help, and the Meter's status reports both.

While there is a backlog,

* the Meter is not `Ready`;
* Meters that fail closed refuse growth of the backlog's metrics, in its namespaces and in those that share a quota
  with them. A review first waits briefly, since the claim of a new object may only be late on its watch;
* the controller charges the backlog with workers of its own, taking turns among the namespaces, so that a large backlog
  delays neither a small one nor the release of room.

The backlog's claims are created from the cache, since a create lowers nothing. An object that has just ended is thus charged,
and spends, until the watch shows its end. A Meter with expressions reads each object, since its prices may rest on other caches.

Each replica finds the backlog by itself, and nothing about it is stored.
"""

from collections.abc import Iterable, Iterator
from itertools import islice

from quotaapi.kube.keys import Key


class Backlog:
    """A set of keys, grouped by namespace. It also knows the metrics that each namespace is not yet charged."""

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
        """Returns up to `count` keys of a namespace.

        Their order is that of their hashes, which differs between processes. So replicas seldom do the same work.
        """
        return list(islice(self._keys.get(namespace, ()), count))

    def namespaces(self, metrics: Iterable[str]) -> Iterator[str]:
        """Yields the namespaces in which the usage of any of these metrics may be too low."""
        wanted = set(metrics)
        return (name for name, lacking in self._metrics.items() if not lacking.isdisjoint(wanted))
