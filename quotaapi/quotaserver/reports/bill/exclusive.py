"""Assigns spending to exactly one quota, so that a bill by quota can be added up. This module does no I/O.

A namespace's spending goes to the deepest of its quotas, and among equals to the first by name. Before that, each quota
with bindings takes what was spent under it. Such quotas can overlap too, so they only take what the others have left.

A column that marks the child quotas wouldn't stop anyone from adding up an export, and unrelated quotas can overlap
too.
"""

from collections.abc import Iterator, Mapping, Sequence

from admission.quota.history.bookings import negated
from admission.quota.model.books import OwningQuota
from admission.quota.model.spending import added
from apis.meta.types.units import ZERO, NanoHours
from quotaapi.quotaserver.reports.accounts import IncludedAccount

Billed = Sequence[tuple[IncludedAccount, Mapping[str, NanoHours]]]
"""Some accounts, each with its spending in the same time."""


def exclusive_parts(billed: Billed) -> Iterator[tuple[str, IncludedAccount, Mapping[str, NanoHours]]]:
    """Yields a quota's name, an account, and the amounts that the quota gets from it. The rest has no quota."""
    rest = {account.account: spent for account, spent in billed if not account.is_repeated}
    for account, spent in sorted(billed, key=lambda pair: (not pair[0].is_repeated, pair[0].account)):
        if account.is_repeated:
            available = rest.get(account.namespace, {})
            part = {metric: min(amount, available.get(metric, ZERO), key=abs) for metric, amount in spent.items()}
            rest[account.namespace] = added(available, negated(part))
            yield _deepest(account.quotas), account, part
        elif account.groups:
            yield _deepest(account.quotas), account, rest[account.account]


def _deepest(quotas: Sequence[OwningQuota]) -> str:
    depths: dict[str, int] = {}
    for quota in quotas:  # A parent is listed before its children.
        depths[quota.name] = depths.get(quota.parent, 0) + 1
    return min(depths, key=lambda name: (-depths[name], name), default="")
