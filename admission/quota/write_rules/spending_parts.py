"""Divides a namespace's spending into parts that don't overlap, and adds parts up again. This module does no I/O.

The bills of a namespace, its teams, its totals and its shares overlap. But every amount belongs to exactly one *part*:
one team, with the total and the share of one binding, or with neither. A *team* is a set of the namespace's owners.
Each bill is the sum of the parts that have its quota or its label.

A day says which total and share have spent together (`partners.py`). If an earlier release has left that out, a share
goes with the likeliest total, as far as the amounts of both allow. The same goes for that release's Corrections.
"""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial, reduce
from itertools import product
from typing import Final

from admission.quota.history.bookings import AccountEntry, Amounts, Entries, negated
from admission.quota.model.books import Day, Owners
from admission.quota.model.partners import by_partner
from admission.quota.model.spending import added
from admission.quota.model.views import QuotaView
from admission.quota.write_rules.quota_choices import Pair, is_total, pair_of
from apis.meta.types.units import ZERO

ROUNDING: Final = 10
"""The nanos by which the parts of a day can be off, because each account's day is rounded separately."""

Recorded = Mapping[str, Day | AccountEntry]
"""A day, or a share of a Correction, by account. It always has the namespace's account."""


@dataclass(frozen=True, slots=True, order=True)
class Part:
    """One team's spending under one `pair` of accounts.

    `uids` tells a quota from a later one with the same name. `team` and `bound` have the owners to book it on.
    """

    identity: tuple[object, ...]
    pair: Pair
    uids: tuple[str, ...]
    team: Owners = field(compare=False)
    bound: Mapping[str, Owners] = field(compare=False)

    @classmethod
    def of(cls, team: Owners, bound: Mapping[str, Owners]) -> Part:
        identity = (tuple(sorted(team.quotas)), tuple(sorted(team.labels.items())))
        pair = pair_of(bound)
        return cls(identity, pair, tuple(bound[account].quotas[0].uid for account in pair), team, bound)

    @property
    def outside(self) -> Part:
        """The same team's part for what ran without a total or a share."""
        return Part(self.identity, (), (), self.team, {})


def part_for(team: Owners, bound: Mapping[str, Owners], totals: Container[str]) -> Part:
    """Returns the part of some accounts. Its owners say which of them is a total, so that the bill needn't guess."""
    roles = {
        account: Owners(owners.quotas, {}, len(bound) > 1 and account not in totals, account in totals)
        for account, owners in sorted(bound.items(), key=lambda item: item[0] not in totals)
    }
    return Part.of(team, roles)


def parts_of(
    namespace: str, recorded: Recorded, quotas: Mapping[str, QuotaView], likely: Container[Pair]
) -> Iterator[tuple[Part, Amounts]]:
    """Yields the parts of a day or of a Correction. `quotas` and the `likely` pairs only matter without partners."""
    rest = {account: entry.spent for account, entry in recorded.items()}
    totals = totals_in(namespace, recorded, quotas)
    shares = sorted(recorded.keys() - {namespace, *totals})

    def take(accounts: Pair, amounts: Amounts) -> tuple[Part, Amounts]:
        for account in (namespace, *accounts):
            rest[account] = added(rest[account], negated(amounts))
        bound = {account: recorded[account].owners for account in accounts}
        return part_for(recorded[namespace].owners, bound, totals), amounts

    for total, share in sorted(product(totals, shares), key=partial(_doubt, recorded, likely)):
        most = _smaller(rest[total], rest[share])
        if recorded[share].owners.partners:
            most = _as_recorded(most, recorded[total], recorded[share])
        elif recorded[share].owners.under_total is False:
            # The share may have lost its total during the day, so they only go together where they must.
            most = _smaller(most, _overlap(rest[namespace], (rest[account] for account in (*totals, *shares))))
        if most:
            yield take((total, share), most)
    for account in (*totals, *shares):
        if rest[account]:
            yield take((account,), rest[account])
    if rest[namespace]:
        yield take((), rest[namespace])


def _doubt(recorded: Recorded, likely: Container[Pair], accounts: tuple[str, str]) -> tuple[bool, ...]:
    """Sorts a total and a share by how doubtful it is that they have spent together. Recorded partners come first."""
    total, share = (recorded[account] for account in accounts)
    is_unlikely = pair_of(accounts) not in likely
    return not share.owners.partners, share.owners.under_total is False, is_unlikely, total.spent != share.spent


def totals_in(namespace: str, recorded: Recorded, quotas: Mapping[str, QuotaView]) -> list[str]:
    """Returns the accounts of the totals. A quota of unknown scope is one if the shares would overlap otherwise.

    The bill's exclusive amounts need a closer guess (`exclusive.py`). Here, it only matters what overlaps.
    """
    roles = {account: is_total(recorded[account].owners, quotas) for account in sorted(recorded.keys() - {namespace})}
    for unknown in [account for account, role in roles.items() if role is None]:
        shares = [recorded[account].spent for account, role in roles.items() if not role]
        roles[unknown] = bool(_overlap(recorded[namespace].spent, shares))
    return [account for account, role in roles.items() if role]


def _overlap(whole: Amounts, accounts: Iterable[Amounts]) -> Amounts:
    """Returns how far the sum of some accounts exceeds the namespace's. All amounts are negative for a credit."""
    excess = reduce(added, accounts, negated(whole))
    return {
        name: amount for name, amount in excess.items() if abs(amount) > ROUNDING and amount * whole.get(name, 0) > 0
    }


def _smaller(first: Amounts, second: Amounts) -> Amounts:
    return {name: least for name in first if (least := min(first[name], second.get(name, ZERO), key=abs))}


def _as_recorded(most: Amounts, total: Day | AccountEntry, share: Day | AccountEntry) -> Amounts:
    """Returns what a total and a share have spent together, given the `most` that both have left to explain."""
    for own, other in ((share, total), (total, share)):
        if own.owners.partners:
            known = by_partner(own.spent, own.owners.partners).get(other.owners.quotas[0].name, {})
            # The recorded amount wins, unless it only differs by rounding.
            most = {name: amount for name, amount in most.items() if name in known} | {
                name: amount for name, amount in known.items() if int(most.get(name, ZERO) - amount) >= ROUNDING
            }
    return most


def shares_of(namespace: str, changes: Mapping[Part, Amounts], teams: Iterable[Part]) -> list[Entries]:
    """Returns the `shares` of a Booking that changes some parts. Each of the `teams` gets one, even if it is empty.

    A share has at most one pair, so nobody has to estimate its parts. A team's first share also has what ran outside.
    """
    shares: list[Entries] = []
    for team in dict.fromkeys((*teams, *(part.outside for part in changes))):
        outside = changes.get(team, {})
        for part in [part for part in changes if part.pair and part.outside == team] or [team]:
            spent = changes[part] if part.pair else {}
            entries = {account: AccountEntry(spent, owners) for account, owners in part.bound.items()}
            shares.append({namespace: AccountEntry(added(spent, outside), team.team), **entries})
            outside = {}
    return shares


def accounts_of(shares: Sequence[Entries]) -> Entries:
    """Returns the `accounts` of a Booking, which are the sums of its shares."""
    accounts: dict[str, AccountEntry] = {}
    for share in shares:
        for account, entry in share.items():
            so_far = accounts[account].spent if account in accounts else {}
            accounts[account] = replace(entry, spent=added(so_far, entry.spent))
    return accounts
