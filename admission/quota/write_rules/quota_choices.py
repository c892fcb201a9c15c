"""Finds the quotas that a Correction for one cloud account has to name. This module does no I/O.

A binding has at most one total and one share, and both count the same spending. A day doesn't record the bindings, but
it says whether a share was under a total, and its line items name the clusters. If that leaves several totals, a
binding decides that has never changed. Otherwise, the pair is *uncertain*, and a person has to choose.

Amounts are never compared, because two accounts with equal clusters spend the same.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import date

from admission.quota.history.corrected_days import CorrectedDays
from admission.quota.model.books import Day, Owners
from admission.quota.model.line_items import LineItem
from admission.quota.model.views import QuotaView, quota_references
from apis.meta.unstructured import text_at
from apis.meta.values import Object, valueclass

_Pair = tuple[str, ...]
"""The quotas of one binding as `namespace/name`: a total, a share, or a total and then a share."""


@valueclass
class QuotaChoice:
    """The quotas under which a part of a namespace's spending ran.

    `bound` maps the quotas of its binding to their accounts, and is empty for what ran without a quota's binding.
    `selecting` has the quotas that selected the namespace on those days, and still exist.
    """

    bound: Mapping[str, str]
    selecting: Sequence[str]
    is_certain: bool = True

    @property
    def quotas(self) -> list[str]:
        return [*self.bound, *self.selecting]


@valueclass
class _Spender:
    """A quota with bindings on one day."""

    quota: str
    is_total: bool
    under_total: bool | None
    clusters: frozenset[str]


def is_total(owners: Owners, quotas: Mapping[str, QuotaView]) -> bool | None:
    """Reports whether an account belongs to a total. Returns None if neither the day nor the quota can tell."""
    if owners.under_total is not None:
        return owners.is_total
    quota = quotas.get(owners.quotas[0].name)  # An earlier release has recorded the day.
    return None if quota is None else quota.scope.has_total


def quota_choices(
    days: CorrectedDays, quotas: Mapping[str, QuotaView], bindings: Sequence[Object]
) -> list[QuotaChoice]:
    """Returns a choice for each total and share that have spent together, given the existing quotas by name."""
    accounts: dict[str, str] = {}
    found: dict[_Pair, bool] = {}
    for when, telling in sorted(days.telling_dates().items()):
        of_day = {account: day for account, day in days.bound_on(when).items() if day.owners.quotas}
        accounts |= {day.owners.quotas[0].name: account for account, day in of_day.items()}
        spenders = [_spender(day, quotas) for day in of_day.values()]
        for pair, is_certain in _pairs(spenders, _unchanged_since(when, bindings)):
            if any(accounts[quota] in telling for quota in pair):
                found[pair] = found.get(pair, False) or is_certain
    return [choice_of(days, quotas, {name: accounts[name] for name in pair}, found[pair]) for pair in sorted(found)]


def choice_of(
    days: CorrectedDays, quotas: Mapping[str, QuotaView], bound: Mapping[str, str], is_certain: bool = True
) -> QuotaChoice:
    """Adds the quotas that selected the namespace on the days on which all accounts in `bound` were billed."""
    billed_on = [{day.date for day in days.days(account)} for account in bound.values()]
    together = [day.owners for day in days.days(days.namespace) if all(day.date in dates for dates in billed_on)]
    selecting = {
        owner.name
        for owners in together or days.owners()[days.namespace]
        for owner in owners.quotas
        if owner.name in quotas and quotas[owner.name].uid == owner.uid
    }
    return QuotaChoice(bound, sorted(selecting - bound.keys()), is_certain)


def _spender(day: Day, quotas: Mapping[str, QuotaView]) -> _Spender:
    clusters = frozenset(LineItem.decode(key).cluster for key in day.items) - {""}
    return _Spender(day.owners.quotas[0].name, bool(is_total(day.owners, quotas)), day.owners.under_total, clusters)


def _unchanged_since(when: date, bindings: Sequence[Object]) -> list[set[str]]:
    """Returns the quotas of each binding that existed on a day, and has never changed."""
    return [
        set(map(str, quota_references(binding)))
        for binding in bindings
        if binding["metadata"].get("generation") == 1
        and text_at(binding, "metadata", "creationTimestamp").partition("T")[0] <= when.isoformat()
    ]


def _pairs(spenders: Sequence[_Spender], bindings: Sequence[set[str]]) -> Iterator[tuple[_Pair, bool]]:
    """Yields the quotas that may have shared a binding on a day, and whether that is certain."""
    totals = [spender for spender in spenders if spender.is_total]
    partners: dict[_Spender, dict[_Spender, bool]] = {spender: {} for spender in spenders}
    for share in spenders:
        for total, is_certain in () if share.is_total else _totals_of(share, totals, bindings):
            partners[share][total] = is_certain
            partners[total][share] = is_certain
            yield (total.quota, share.quota), is_certain
    for spender, others in partners.items():
        explained = frozenset[str]().union(*(other.clusters for other in others))
        has_own_clusters = bool(explained and spender.clusters - explained)
        if not others or has_own_clusters or (spender.under_total is False and not spender.is_total):
            yield (spender.quota,), True
        elif not (spender.under_total or any(others.values())):
            yield (spender.quota,), False


def _totals_of(
    share: _Spender, totals: Sequence[_Spender], bindings: Sequence[set[str]]
) -> Iterator[tuple[_Spender, bool]]:
    """Yields the totals that may have counted a share's spending on a day, and whether that is certain."""
    possible = [total for total in totals if total.clusters & share.clusters]
    if not possible and share.under_total is not False:
        possible = list(totals)
    still_bound = set[str]().union(*bindings)
    for total in possible:
        elsewhere = frozenset[str]().union(*(other.clusters for other in possible if other != total))
        is_recorded = share.under_total and (len(possible) == 1 or (total.clusters & share.clusters) - elsewhere)
        if is_recorded or {total.quota, share.quota} in bindings:
            yield total, True
        elif not {total.quota, share.quota} <= still_bound:
            yield total, False
