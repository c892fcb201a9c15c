"""Checks that a new Correction leaves no part of a namespace's spending below zero.

A *part* is what one set of the namespace's owners has spent under one binding's total and share, or without either.

The check skips a month that has a day without partners, or a Correction of an earlier release. The server can only
estimate the parts of those, and such a Correction may have skipped a bill.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import date, timedelta
from typing import Final

from admission.quota.history.spending_history import day_keys
from apis.garden.storage_keys import IDLE_SPENDING
from apis.garden.v1beta1.common.amounts import PlainUnit
from apis.meta.types.units import NanoHours, Sums
from quotaapi.cli.verify.books_checks import books_in
from quotaapi.cli.verify.checks import Findings
from quotaapi.cli.verify.step import CORRECTIONS, USAGES, Step, account_of
from quotaapi.cli.verify.stored_books import Day, recorded_days
from quotaapi.cli.verify.stored_corrections import Entries, StoredCorrection, bounds_of, read_correction
from quotaapi.cli.verify.stored_spending import end_of

_Part = tuple[str, frozenset[str]]
"""The namespace's owners as text, and the names of a binding's quotas.

It has no uids for those, because a quota that is created again takes over today's spending, but not its credits.
"""

_Parts = Mapping[_Part, Sums[NanoHours]]

_MONTH: Final = len("YYYY-MM")


def wanted_history(step: Step, correction: StoredCorrection) -> Iterator[str]:
    """Yields the keys of the days that `check_parts` needs."""
    for account in _accounts(step, correction):
        yield from day_keys(account, *bounds_of(correction.when[:_MONTH]))


def check_parts(step: Step, correction: StoredCorrection, findings: Findings) -> None:
    """Checks the parts that a new Correction credits, both for its own date and for its month."""
    corrections = [*_earlier(step, correction), correction]
    days = _days(step, correction)
    if not all(one.has_exact_parts for one in corrections) or not all(map(_has_partners, days.values())):
        return
    findings.checks += 1
    dated = [(when.isoformat(), _parts_of_day(correction.namespace, day)) for when, day in days.items()]
    dated += ((one.when, _parts_of_share(one.namespace, share)) for one in corrections for share in one.shares)
    credited = {
        (part, metric)
        for share in correction.shares
        for part, spent in _parts_of_share(correction.namespace, share).items()
        for metric, amount in spent.items()
        if amount < 0
    }
    for within in {correction.when, correction.when[:_MONTH]}:
        for part, metric in credited:
            net = sum(int(parts[part][metric]) for when, parts in dated if when.startswith(within) and part in parts)
            # Each ledger has its own time, so two of them can differ slightly about the same objects.
            if -net >= PlainUnit.of(metric).nanos // 100:
                place = " and ".join(sorted(part[1])) or "no binding"
                what = f"{metric} under {place}, for {part[0]}"
                findings.add(CORRECTIONS + correction.name, what, f"at least 0 for {within}", net)


def _accounts(step: Step, correction: StoredCorrection) -> set[str]:
    """Returns the namespace's accounts. A missing one only makes what ran without a binding seem larger."""
    prefixes = tuple(f"{prefix}{correction.namespace}/" for prefix in (USAGES, IDLE_SPENDING))
    followed = (account_of(key) for key in step.followed if key.startswith(prefixes))
    return {*correction.accounts, *filter(None, followed)}


def _earlier(step: Step, correction: StoredCorrection) -> Iterator[StoredCorrection]:
    name = f'"{correction.namespace}"'.encode()  # Decoding every Correction would take much longer.
    for key, record in step.followed.items():
        if key.startswith(CORRECTIONS) and name in record.body:
            earlier = read_correction(record)
            if earlier.sums_key == correction.sums_key:
                yield earlier


def _days(step: Step, correction: StoredCorrection) -> dict[date, Entries]:
    """Returns each day of the corrected month by account, up to the time of the namespace's ledger."""
    first, last = bounds_of(correction.when[:_MONTH])
    times = (books.at for books in books_in(correction.namespace, step.after))
    until = max((*times, end_of(correction.booked - timedelta(1))))
    found = defaultdict[date, dict[str, Day[NanoHours]]](dict)
    for account in _accounts(step, correction):
        days: dict[date, Day[NanoHours]] = {}
        for books in books_in(account, step.after):
            days |= books.carried_to(max(until, books.at)).days()
        for when, day in (days | recorded_days(step.after, account, first, last)).items():
            if first <= when <= last:
                found[when][account] = day
    return {when: day for when, day in found.items() if correction.namespace in day}


def _has_partners(day: Entries) -> bool:
    bound = [own for account, own in day.items() if "/" in account]
    names = {quota.name for own in bound for quota in own.owners.quotas}
    return all(own.partners and own.partners.keys() <= {"", *names} for own in bound)


def _parts_of_day(namespace: str, day: Entries) -> _Parts:
    team = str(day[namespace].owners)
    bound = {quota.name: own for account, own in day.items() if account != namespace for quota in own.owners.quotas}
    parts: dict[_Part, Sums[NanoHours]] = {}
    for quota, own in bound.items():
        alone = parts[team, frozenset((quota,))] = Sums(own.spent)
        for partner, other in bound.items():
            if partner in own.partners and quota in other.partners:
                first, second = own.partners[partner], other.partners[quota]
                parts[team, frozenset((quota, partner))] = both = first - (first - second)
                alone.subtract(both)
    return _with_rest(parts, team, day[namespace].spent)


def _parts_of_share(namespace: str, share: Entries) -> _Parts:
    """A share of a Correction has at most one total and one share, and they have the same amounts."""
    team = str(share[namespace].owners)
    bound: Sequence[Day[NanoHours]] = [entry for account, entry in share.items() if account != namespace]
    quotas = frozenset(quota.name for entry in bound for quota in entry.owners.quotas)
    return _with_rest({(team, quotas): bound[0].spent} if bound else {}, team, share[namespace].spent)


def _with_rest(parts: _Parts, team: str, whole: Sums[NanoHours]) -> _Parts:
    rest = Sums(whole)
    for spent in parts.values():
        rest.subtract(spent)
    return {**parts, (team, frozenset()): rest}
