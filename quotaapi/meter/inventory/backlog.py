"""Tracks the backlog: objects that already exist in the cluster, but aren't fully charged yet.

Quotas are checked against the sum of the claims. Suppose that a team's pods already use all 8 GPUs of its
quota, but have no claims. The quota then looks empty, and would admit 8 more GPUs.

The meter looks for objects without a claim in three situations:

* It starts working on a Meter. Objects may have been created before the webhook was being called.
* It lists the claims again. The server's etcd may have been restored from a backup, and lost some claims.
* A namespace's labels change. The Meter may select the namespace now, or its claims may have to move.

In the first two situations, it also looks for objects that have outgrown their claims, because a restore can undo
the claim's part of a resize. Only the metrics that grew count (see `Charges.grown_metrics`). It doesn't look for those
after an edit of the Meter, or else a new GPU weight would get pods refused while the others are repriced.

If an object lacks its claim at any other time, that is ordinary lag and doesn't count as a backlog. An object
doesn't count either if it can't be priced, or if the server refuses its claim. Waiting wouldn't help such an
object, and the Meter's status reports both cases.

While there is a backlog:

* The Meter is not `Ready`.
* Meters that fail closed refuse new usage. In the example, they refuse new GPU pods in the team's
  namespace, and in any namespace that shares a quota with it. The webhook waits briefly before it
  refuses, because the missing claim may exist, and only be late in the watch.
* The controller creates or raises the claims with dedicated workers, which take the namespaces in turn.
  That way, a large backlog delays neither a small one nor the release of quota.

New claims are based on the cached objects. A stale cache is safe here, because creating a claim can't
release quota. At worst, a pod that has just ended is charged and billed until the watch reports its end. If
the Meter has expressions, each object is read from the cluster instead, because its price may depend
on other objects.

Each replica finds the backlog independently, and nothing about it is stored.
"""

from collections.abc import Iterable, Iterator, Set
from itertools import islice

from quotaapi.kube.keys import Key


class Backlog:
    """The objects that haven't been charged yet.

    For each namespace, it stores the keys of these objects and the metrics that are undercounted.
    """

    def __init__(self) -> None:
        self._keys: dict[str, set[Key]] = {}
        self._metrics: dict[str, set[str]] = {}

    def __bool__(self) -> bool:
        return bool(self._keys)

    def __contains__(self, key: Key) -> bool:
        return key in self._keys.get(key.namespace, ())

    @property
    def all_namespaces(self) -> Set[str]:
        return self._keys.keys()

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
