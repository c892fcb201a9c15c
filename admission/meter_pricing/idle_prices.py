"""Finds the new and changed prices that no running object would pay, because of the labels of its node.

The server doesn't know a cluster's nodes. It only sees the labels that the claims of running pods have recorded, and a
label that wasn't recorded may have any value.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from admission.meter_pricing.price_list import NodeLabels
from apis.garden.v1beta1.common.metric_names import canonical_name
from apis.garden.v1beta1.metering.meter_prices import PriceTarget, price_in_place
from apis.meta.abridging import some_of
from apis.meta.field_warnings import field_warning
from apis.meta.unstructured import dict_at
from apis.meta.values import Object

_MAX_NAMED: Final = 5


class _Place(NamedTuple):
    """The cluster in which an object runs, and the recorded labels of its node."""

    cluster: str
    labels: frozenset[tuple[str, str | None]]

    def matches(self, price: Object, *, if_unknown: bool) -> bool:
        known = dict(self.labels)
        return price.get("cluster", self.cluster) == self.cluster and all(
            known[key] == value if key in known else if_unknown for key, value in dict_at(price, "nodeLabels").items()
        )


class IdlePrices:
    """Compares the valid prices `new` with where objects run. Call `add` for each object, and then `warnings`."""

    def __init__(self, old: Sequence[Object], new: Sequence[Object]) -> None:
        self._old = old
        self._new = new
        self._by_node = {canonical_name(price["metric"]) for price in new if price.get("nodeLabels")}
        self._places = defaultdict[str, set[_Place]](set)

    def add(self, metrics: Iterable[str], cluster: str, labels: NodeLabels) -> None:
        """Records a running object that uses these canonical metrics."""
        for metric in self._by_node.intersection(metrics):
            self._places[metric].add(_Place(cluster, frozenset(labels.items())))

    def warnings(self) -> Iterator[str]:
        """Yields a warning for each such price. One that can never apply is left to `shadowed_prices`."""
        targets = list(map(PriceTarget.of, self._new))
        for index, (price, target) in enumerate(zip(self._new, targets, strict=True)):
            if price in self._old or target.metric not in self._by_node:
                continue
            earlier = [at for at in range(index) if targets[at].metric == target.metric]
            if not any(targets[at].shadows(target) for at in earlier) and (why := self._why_idle(price, earlier)):
                yield field_warning(f"spec.prices[{index}]", f"applies to no running pod, because {why}")

    def _why_idle(self, price: Object, earlier: Sequence[int]) -> str:
        places = self._places[canonical_name(price["metric"])]
        if not (matching := [place for place in places if place.matches(price, if_unknown=True)]):
            return _no_match(price, places)
        first = set()
        for place in matching:
            winner = next((at for at in earlier if place.matches(self._new[at], if_unknown=False)), None)
            if winner is None:
                return ""
            first.add(winner)
        return f"{' or '.join(map(price_in_place, sorted(first)[:_MAX_NAMED]))} matches their nodes first"


def _no_match(price: Object, places: Collection[_Place]) -> str:
    """Says that no node matches a price, and which values its labels have instead. Returns "" if it has no labels."""
    if not (keys := dict_at(price, "nodeLabels")):
        return ""
    seen = sorted({f"{key}={value}" for place in places for key, value in place.labels if key in keys and value})
    hint = f" (their nodes have {some_of(seen, _MAX_NAMED)})" if seen else ""
    return f"none that uses {price['metric']} is on a node that matches{hint}. Check the labels"
