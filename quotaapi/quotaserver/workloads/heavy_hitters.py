"""Finds the largest sums among any number of names, in bounded memory.

This is the Space-Saving algorithm (Metwally, Agrawal and El Abbadi, 2005), with evictions in batches. Simply dropping
the smallest sums wouldn't do: a CronJob that spends a lot in many small runs would be dropped after each of them. So a
new name gets a *head start*, which is the most that it can have lost in earlier evictions. The head start only decides
which names stay. It is never reported, so a sum is never too high.
"""

from collections.abc import Mapping
from heapq import nsmallest

from apis.meta.types.units import ZERO, AnyAmount, NanoHours, NanoMillis, Nanos


def largest(amounts: Mapping[str, AnyAmount], count: int) -> dict[str, AnyAmount]:
    """Returns the `count` largest positive amounts, in descending order. Equal amounts are ordered by name."""
    ranked = nsmallest(count, [(-amount, name) for name, amount in amounts.items() if amount > 0])
    return {name: amounts[name] for _, name in ranked}


class HeavyHitters[AnyAmount: (Nanos, NanoHours, NanoMillis)]:
    """Adds up positive amounts by name, and keeps at most twice `capacity` names in `sums`.

    Each sum is too low by at most the total of all amounts divided by `capacity`. The largest sums, a quarter of
    `capacity`, are never evicted, however small their share is.
    """

    __slots__ = ("_capacity", "_head_starts", "_max_loss", "sums")

    def __init__(self, capacity: int) -> None:
        self.sums: dict[str, AnyAmount] = {}
        self._capacity = capacity
        self._head_starts: dict[str, AnyAmount] = {}
        self._max_loss: AnyAmount = ZERO

    def add(self, name: str, amount: AnyAmount) -> None:
        if name in self.sums:
            self.sums[name] += amount
            return
        self.sums[name] = amount
        if self._max_loss:
            self._head_starts[name] = self._max_loss
        if len(self.sums) > 2 * self._capacity:
            self._evict()

    def _evict(self) -> None:
        sums = self.sums
        upper_bounds = {name: amount + self._head_starts.get(name, ZERO) for name, amount in sums.items()}
        by_bound = sorted(sums, key=upper_bounds.__getitem__, reverse=True)
        by_sum = sorted(sums, key=sums.__getitem__, reverse=True)
        self._max_loss = max(self._max_loss, upper_bounds[by_bound[self._capacity]])
        for name in set(by_bound[self._capacity :]).difference(by_sum[: self._capacity // 4]):
            del sums[name]
            self._head_starts.pop(name, None)
