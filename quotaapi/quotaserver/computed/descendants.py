"""Finds a quota's children and grandchildren for its UsageReport. They are read from the watch cache."""

from collections import Counter, defaultdict

from admission.quota.usage import Usage, add, decode, encode, without_adjustments
from admission.quota.view_cache import ViewCache
from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.quota import MAX_DEPTH, PARENT_INDEX, QUOTA, Scope
from apis.garden.v1beta1.usagereport import revealed
from apis.meta.storage.record import Record
from apis.meta.values import Object
from quotaapi.quotaserver.computed.ledger_indexes import selected_ledgers
from storage.interface import Reader


class Descendants:
    """The descendants of the quota `root`, together with their usage.

    The usage covers only `namespace`, or all namespaces if `namespace` is empty. `records` contains each
    descendant once, and never contains `root`, even if the parent references form a cycle.
    """

    def __init__(self, reader: Reader, views: ViewCache, root: Record, namespace: str) -> None:
        found: dict[str, Record] = {}
        level = [root]
        for _ in range(1, MAX_DEPTH):
            parents = (quota.key for quota in level if views.quota(quota).scope is Scope.SHARED)
            names = ["/".join(split_object_key(key)[1:]) for key in parents]
            level = [
                child
                for name in names
                for child in reader.by_index(QUOTA.plural, PARENT_INDEX, name)
            ]
            found |= {child.key: child for child in level if child.key != root.key}
        self.records = list(found.values())
        self._namespaces = Counter[str]()
        self._charged: defaultdict[str, Usage] = defaultdict(dict)
        for quota in map(views.quota, self.records):
            for ledger in selected_ledgers(reader, views, quota, namespace):
                self._namespaces[quota.uid] += 1
                add(self._charged[quota.uid], without_adjustments(decode(ledger.header.charge)))

    def item(self, record: Record) -> Object:
        """Returns the UsageReport item for one of the quotas in `records`."""
        quota = record.object()
        uid = quota["metadata"]["uid"]
        usage = {"namespaces": self._namespaces[uid], "charged": encode(self._charged[uid])}
        return revealed(quota, "spec", "status") | usage
