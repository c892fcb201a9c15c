"""Describes how much quota each object of a file needs, and adds the objects up. Nothing here does I/O.

A plain sum would be wrong, because objects need their quota at different times. A rolling update needs more for a
while, Helm runs its hooks one after the other, and two CronJobs may or may not overlap. So the total is a range.
A file fits if the upper end fits, and doesn't fit if the lower end doesn't.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.omitted_resources import Omitted
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.meta.types.units import ZERO, Nanos, Sums
from apis.meta.values import Object


class Timing(Enum):
    """When an object needs its quota."""

    NOW = auto()
    BEFORE = auto()
    """On its own, before the rest is applied, like Helm's `pre-install` hook."""
    AFTER = auto()
    """After the rest is applied, one at a time, like Helm's `post-install` hook."""
    LATER = auto()
    """At some time, and perhaps together with others, like a CronJob."""
    MAYBE = auto()
    """Perhaps never, like the replicas that an autoscaler can add."""


class Doubt(NamedTuple):
    """Something that couldn't be checked.

    If `affects` is given, the doubt only matters if a quota restricts a metric for which it returns true.
    """

    text: str
    affects: Callable[[str], bool] | None = None

    def matters(self, restricted: Iterable[str]) -> bool:
        return self.affects is None or any(map(self.affects, restricted))


@dataclass(slots=True)
class Need:
    """The effect of one object on quotas, including everything that its controller will create.

    Amounts are changes to the current usage, in nanos, and are negative if quota is released.
    """

    title: str
    namespace: str
    timing: Timing = Timing.NOW
    condition: str = ""
    """Says when the quota is needed, unless the timing is certain. It follows the word "if"."""
    final: Sums[Nanos] = field(default_factory=Sums)
    """The change once the controller has finished."""
    surge: Sums[Nanos] = field(default_factory=Sums)
    """What a rollout needs for a while, on top of `final`."""
    terminating: Sums[Nanos] = field(default_factory=Sums)
    """The usage of the old pods whose end the controller doesn't wait for."""
    created: set[str] = field(default_factory=set)
    """The metrics that its new pods and claims ask for, even if old ones release just as much."""
    enforced: set[str] = field(default_factory=set)
    """The metrics for which the object would be refused, and not just get a warning."""
    bound_quotas: set[QuotaRef] = field(default_factory=set)
    """The namespaces and names of the quotas that apply through the binding of a Shoot or a QuotaClaim."""
    causes: list[Object] = field(default_factory=list)
    """The refusals that don't depend on the rest of the file, such as a spent budget, as causes of a Status."""
    omitted: Omitted = field(default_factory=dict)
    """What its pods' containers don't specify. It is only set in a new namespace, which the server can't review."""
    doubts: list[Doubt] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    commands: list[str] = field(default_factory=list)
    """The shell commands that make its controller retry the pods that were refused earlier."""
    charged: list[Object] = field(default_factory=list)
    """The charges that the meter reported. Each has a `kind`, a `count` of objects, and the `metrics` of one."""

    def asks_for(self, metric: str) -> bool:
        """Reports whether a limit on this metric will certainly be checked for the object."""
        return self.timing is not Timing.MAYBE and (metric in self.created or self.peak(metric) > 0)

    def peak(self, metric: str) -> Nanos:
        return self.final.get(metric, ZERO) + self.surge.get(metric, ZERO)


class Total(NamedTuple):
    """The increase of one metric that several objects need together.

    Its peak is between `least` and `most`. `settled` is the value that `least` would have without rollouts.
    """

    settled: Nanos
    least: Nanos
    most: Nanos


def total_of(needs: Sequence[Need], metric: str) -> Total:
    """Adds up the needs of several objects for one metric."""

    def peaks(*timings: Timing) -> list[Nanos]:
        return [need.peak(metric) for need in needs if need.timing in timings]

    final = sum((need.final.get(metric, ZERO) for need in needs if need.timing is Timing.NOW), ZERO)
    before = [peak for peak in peaks(Timing.BEFORE) if peak > 0]
    settled = max([*before, final + max([ZERO, *peaks(Timing.AFTER, Timing.LATER)])])
    least = max(settled, sum(peaks(Timing.NOW), ZERO))
    if all(need.peak(metric) <= 0 for need in needs):
        return Total(settled, least, least)
    # At worst, every object grows before any other has released its quota.
    overlapping = sum((peak for peak in peaks(Timing.NOW, Timing.LATER, Timing.MAYBE) if peak > 0), ZERO)
    return Total(settled, least, max(least, overlapping + max([ZERO, *peaks(Timing.AFTER)])))


def rollout_surge(new: Usage, count: int, old: Sequence[Usage], max_surge: int) -> Usage:
    """Returns how far the usage can rise above its final value while `count` new replicas replace the `old` ones.

    `new` is the usage of one new replica. The controller keeps at most `count + max_surge` replicas. It is assumed
    to remove the largest old ones last.
    """
    surge = {}
    for metric, size in new.items():
        highest = Nanos(0)
        remaining = Nanos(0)
        sizes = sorted((usage.get(metric, ZERO) for usage in old), reverse=True)
        # Only moments with at least one new replica matter, because nothing can be refused before that.
        for kept, old_size in enumerate(sizes[: count + max_surge - 1] if count else (), start=1):
            remaining += old_size
            highest = max(highest, remaining - size * max(0, kept - max_surge))
        surge[metric] = highest
    return surge


def times(usage: Usage, count: int) -> Usage:
    return {metric: nanos * count for metric, nanos in usage.items()}


def summed(usages: Iterable[Usage]) -> Usage:
    total = Sums[Nanos]()
    for usage in usages:
        total.update(usage)
    return total
