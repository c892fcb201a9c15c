"""Arithmetic on usage. Amounts are exact integers in *nanos*, which are units of 10^-9."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from apis.garden.v1beta1.common.metric_names import canonical_metric, format_of, format_of_limit
from apis.meta.storage.record import Charge, InconsistentRecord
from apis.meta.types.quantity import Format, nanos_of, text_of
from apis.meta.types.units import ZERO, Nanos

Usage = dict[str, Nanos]
"""Maps canonical metric names to amounts in nanos (10^-9). A missing metric is zero.

Stored charges and ledgers may also contain entries such as `-cpu` and `+cpu`. See `adjustments`.
"""

_SIGNS: Final = "+-"


@dataclass(frozen=True, slots=True)
class QuotaLimit[Unit: int]:
    """A quota's limit on one metric, in `Nanos`, or its budget for that metric, in `NanoHours`.

    `shown` is the metric's name as written in the quota, and `metric` is its canonical name. `format` is the
    format in which amounts of the metric are displayed.
    """

    shown: str
    metric: str
    nanos: Unit
    format: Format


def limits_of(metrics: Mapping[str, str]) -> tuple[QuotaLimit[Nanos], ...]:
    """Parses a stored quota's `spec.metrics` into limits, sorted by name."""
    found = []
    for shown, quantity in sorted(metrics.items()):
        metric = canonical_metric(shown)
        if metric is None:
            raise InconsistentRecord(f"stored quota has the unknown metric {shown!r}")
        found.append(QuotaLimit(shown, metric, nanos_of(quantity), format_of_limit(metric, quantity)))
    return tuple(found)


def decode(charge: Charge | None) -> Usage:
    return {metric: nanos_of(quantity) for metric, quantity in charge.items()} if charge else {}


def encode(usage: Usage) -> dict[str, str]:
    """Converts usage to canonical quantity strings, omitting metrics that are zero."""
    return {metric: text_of(usage[metric], format_of(metric)) for metric in sorted(usage) if usage[metric]}


def difference(new: Usage, old: Usage) -> Usage:
    """Returns `new - old`, without metrics that stay the same."""
    changed = {metric: nanos - old.get(metric, ZERO) for metric, nanos in new.items() if nanos != old.get(metric, ZERO)}
    if old:
        changed.update((metric, -nanos) for metric, nanos in old.items() if metric not in new and nanos)
    return changed


def add(usage: Usage, delta: Usage) -> None:
    """Adds `delta` to `usage` in place, and removes any metric that reaches zero.

    Raises InconsistentRecord if a sum would become negative. That means that the ledger is corrupt, which
    must be neither hidden nor made worse.
    """
    for metric, nanos in delta.items():
        total = usage.get(metric, ZERO) + nanos
        if total < 0:
            raise InconsistentRecord(f"ledger of {metric} would become negative")
        if total:
            usage[metric] = total
        else:
            usage.pop(metric, None)


def adjustments(charge: Usage, spends: Usage) -> Usage:
    """Returns the entries that record the difference between an object's charge and its spending (`spends`).

    These entries are stored as part of the charge.

    For example, a pending pod is charged for its CPUs but doesn't spend them, so it gets the entry `-cpu`. An
    entry such as `+storage` is an amount that is spent in addition to the charge. See `spending.py`.
    """
    changes = difference(spends, charge).items()
    return {f"{'+' if nanos > 0 else '-'}{metric}": abs(nanos) for metric, nanos in changes}


def without_adjustments[Amount](stored: Mapping[str, Amount]) -> dict[str, Amount]:
    """Returns a stored charge or ledger without its spending adjustments.

    An *adjustment* is an entry whose name starts with `+` or `-`.
    """
    return {name: amount for name, amount in stored.items() if name[0] not in _SIGNS}


def metrics_in(entries: Iterable[str]) -> set[str]:
    """Returns the metrics that the entries of a charge or ledger are about, even if they only have an adjustment."""
    return {name[1:] if name[0] in _SIGNS else name for name in entries}


def rate_of(stored: Usage) -> Usage:
    """Returns the amounts that a stored charge or ledger is currently spending.

    For example, the result for `cpu` is the charged amount, minus the entry `-cpu`, plus the entry `+cpu`.
    """
    signed = [name for name in stored if name[0] in _SIGNS]
    if not signed:
        return stored
    rate = without_adjustments(stored)
    for name in signed:
        rate[name[1:]] = rate.get(name[1:], ZERO) + (stored[name] if name[0] == "+" else -stored[name])
    return {metric: nanos for metric, nanos in rate.items() if nanos > 0}


def pending_of(stored: Usage) -> Usage:
    """Returns the amounts that are reserved but not being spent, such as the CPUs of pending pods.

    `stored` is a stored charge or the usage in a ledger.
    """
    return {name[1:]: nanos for name, nanos in stored.items() if name[0] == "-"}


def left_of(limits: Iterable[QuotaLimit[Nanos]], used: Usage) -> Usage:
    """Returns the remaining quota for each limit, which is never negative."""
    return {limit.metric: max(limit.nanos - used.get(limit.metric, ZERO), ZERO) for limit in limits}


def shown(limits: Iterable[QuotaLimit[Nanos]], used: Usage) -> dict[str, str]:
    """Formats usage for `status.used`.

    The result includes only the metrics in `limits`, under the names that the quota uses.
    """
    return {limit.shown: text_of(used.get(limit.metric, ZERO), limit.format) for limit in limits}
