"""Computes the pages of a bill.

It reads the daily spending with `days_reader.py`, adds it up with `bill_sums.py`, and adds the bill's
heading.
"""

import asyncio
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass, field, replace
from datetime import date, timedelta
from typing import Final

from cachetools import TTLCache

from admission.charged_kinds import CHARGED_KINDS
from admission.enforcement import UNREADY_GRACE_PERIOD
from admission.meter_pricing.price_change import PriceChange
from admission.quota.books import Books
from admission.quota.dependencies import Dependencies
from admission.quota.history import KEPT_DAYS
from admission.quota.usage import QuotaLimit
from admission.quota.view_cache import ViewCache
from admission.quota.views import QuotaView
from apis.garden.storage_keys import namespace_ledger_key, object_key, resource_prefix
from apis.garden.v1beta1.amounts import decimal_text
from apis.garden.v1beta1.bill import BY_NAMESPACE, BY_TEAM, LABEL_PREFIX, PAGE_ROWS, Unit, unit_of
from apis.garden.v1beta1.correction import CORRECTION, DATE_INDEX, DAY_INDEX, amounts_of
from apis.garden.v1beta1.meter import METER
from apis.garden.v1beta1.metric_names import COST, is_fixed_name
from apis.garden.v1beta1.quota import QUOTA
from apis.meta.storage.record import Record
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.values import Object, valueclass
from quotaapi.apiserver.admission_sources.namespaces import NamespaceSource
from quotaapi.apiserver.offload import in_parts
from quotaapi.quotaserver.computed.bill_outlook import outlook
from quotaapi.quotaserver.computed.bill_query import ParsedBillQuery, ProposedPrices, invalid
from quotaapi.quotaserver.computed.bill_sums import BillSums, CorrectionLine, PresentUsage
from quotaapi.quotaserver.computed.billed_accounts import visible_quotas
from quotaapi.quotaserver.computed.days_reader import DaysReader
from quotaapi.quotaserver.computed.inside_shoots import requests_inside_shoots
from quotaapi.quotaserver.computed.team_limits import TeamLimits, present_teams
from quotaapi.quotaserver.computed.teams import Teams
from quotaapi.quotaserver.computed.usage_objects import first_groups
from quotaapi.quotaserver.metered_clusters import MeteredClusterReader
from storage.interface import Backend, Reader

_ROWS_PER_STEP: Final = 250
"""The number of rows to format before yielding to other tasks. This is a few milliseconds of work."""

_KEPT_MONTHS: Final = 100
_KEEP_MONTH_SECONDS: Final = 3600
"""The size and the lifetime of the cache for previous months.

Once a month has ended, only a Correction or a restore of etcd can change its cost.
"""


@valueclass
class BillPage:
    """The fields of a Bill, and the continue token for the next page. The last page has an empty token."""

    fields: Object
    continue_token: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Biller:
    """Computes pages of bills. Its methods raise storage errors and StatusError.

    Only a bill that is split by day can have several pages. A page ends once it has `page_rows` rows, but
    never in the middle of a day.
    """

    reader: Reader
    backend: Backend
    namespaces: NamespaceSource
    metered: MeteredClusterReader
    views: ViewCache
    dependencies: Dependencies
    currency: str = ""
    billing_labels: Sequence[str] = ()
    page_rows: int = PAGE_ROWS
    _previous_months: TTLCache[object, Mapping[date, int]] = field(
        default_factory=lambda: TTLCache(_KEPT_MONTHS, _KEEP_MONTH_SECONDS)
    )

    async def page(self, query: ParsedBillQuery) -> BillPage:
        """Returns a page of the bill that the query asks for. The caller must have checked the user's permission."""
        days = DaysReader(self.reader, self.backend, query)
        return await self._page(query, days, await days.ledgers(), date.min, [])

    async def page_within_namespace(self, query: ParsedBillQuery) -> BillPage:
        """Returns a page of the bill for a user who only has permission in `query.namespace`.

        The user must not see the spending of an earlier namespace with the same name, which might have
        belonged to another team. So the days before the current namespace was created are left out. The
        record of the most recent spending (the namespace's *ledger*) is ignored too if it still belongs to
        the earlier namespace.
        """
        name = query.namespace
        days = DaysReader(self.reader, self.backend, query)
        ledgers = await days.ledgers()
        namespace = await self.namespaces.live_namespace(name)
        if namespace is None:
            warning = f"the namespace {name} does not exist, so its past spending appears only in the bill of all namespaces"
            return await self._page(query, days, [], date.max, [warning])
        if self._is_inherited(ledgers, name, text_at(namespace, "metadata", "uid")):
            ledgers = []
        created = text_at(namespace, "metadata", "creationTimestamp")
        since = parse_rfc3339(created).date() if created else date.min
        warning = f"this bill begins on {since}, when the namespace {name} was created"
        return await self._page(
            query, days, ledgers, since, [warning] if query.first < since else []
        )

    async def teams(self, query: ParsedBillQuery) -> Teams:
        """Returns the teams that the bill would have if it were grouped by team. No history is read."""
        days = DaysReader(self.reader, self.backend, query)
        books = await days.books(await days.ledgers())
        return present_teams(query, _present_accounts(books), await self._quotas(query, books))

    def _is_inherited(self, ledgers: Sequence[Record], namespace: str, uid: str) -> bool:
        """Reports whether a namespace's ledger still belongs to an earlier namespace with the same name."""
        key = namespace_ledger_key(namespace)
        stored = (self.views.selection(ledger).uid for ledger in ledgers if ledger.key == key)
        return bool(uid) and next(stored, "") not in ("", uid)

    async def _page(
        self,
        query: ParsedBillQuery,
        days: DaysReader,
        ledgers: Sequence[Record],
        since: date,
        warnings: Sequence[str],
    ) -> BillPage:
        books = await days.books(ledgers)
        quotas = await self._quotas(query, books)
        accounts = _present_accounts(books)
        if query.group_by == BY_TEAM:
            query = replace(query, teams=present_teams(query, accounts, quotas))
        sums, last = await self._sums(query, days, books, since)
        page = replace(query, last=last)
        metrics = sums.metrics()
        fields: Object = {"rows": await _collected(sums.rows()), **sums.totals()}
        if last >= query.now.date():
            present = await self._present_usage(query, accounts)
            metrics |= present.metrics()
            fields["inUse"] = {"rows": await _collected(present.rows()), **present.totals()}
            if query.objects:
                objects = self._charged_objects(query.namespace) if books else []
                fields["inUse"] |= await first_groups(objects, query.objects)
            if query.proposed:
                objects = self._charged_objects(query.namespace) if books else []
                fields["inUse"]["priceChange"] = await self._price_change(objects, query.proposed)
            if query.group_by == BY_TEAM:
                limits = TeamLimits(self.reader, self.views, self.dependencies)
                fields["teams"] = await limits.items(query.teams, present, accounts)
            if query.outlook:
                previous = await self._previous_month(query, days, books, since)
                costs = sums.costs()
                fields["outlook"] = outlook(query.now, costs, present.hourly_costs(), previous)
        heading = self._heading(page, metrics, quotas)
        heading["warnings"] = [*warnings, *self._warnings(page), *await self._meter_warnings(page)]
        token = (last + timedelta(1)).isoformat() if last < query.last else ""
        return BillPage(heading | fields, token)

    async def _previous_month(
        self, query: ParsedBillQuery, days: DaysReader, books: Mapping[str, Books], since: date
    ) -> Mapping[date, int]:
        """Returns the total cost of each day in the month before the bill's first day.

        The result is cached. Otherwise, a request for this month's bill with its `outlook` would take twice
        as long.
        """
        last = query.first - timedelta(1)
        month = [last.replace(day=day) for day in range(1, last.day + 1)]
        # Corrections can be neither changed nor deleted, so their number shows whether one was added.
        corrections = sum(
            len(self.reader.by_index(CORRECTION.plural, DATE_INDEX, day.isoformat()))
            for day in month
        )
        key = (last, since, query.namespace, query.label, query.quota, query.quota_uid, corrections)
        if (costs := self._previous_months.get(key)) is None:
            only_cost = frozenset({COST})
            before = replace(
                query, first=month[0], last=last, group_by=BY_NAMESPACE, metrics=only_cost
            )
            sums, _ = await self._sums(before, days, books, since)
            costs = sums.daily_costs()
            self._previous_months[key] = costs
        return costs

    async def _present_usage(
        self, query: ParsedBillQuery, present: Mapping[str, Books]
    ) -> PresentUsage:
        owners = {account: of_account.owners for account, of_account in present.items()}
        charges = {account: of_account.used for account, of_account in present.items()}
        inside = await requests_inside_shoots(self.reader, self.views, charges)
        return PresentUsage(query, owners, charges, inside)

    def _charged_objects(self, namespace: str) -> list[Record]:
        """Returns the Shoots and claims in a namespace, or in all namespaces if `namespace` is empty."""
        prefixes = (resource_prefix(plural, namespace) for plural in CHARGED_KINDS)
        return [record for prefix in prefixes for record in self.reader.cached(prefix) or ()]

    async def _price_change(self, objects: Sequence[Record], proposed: ProposedPrices) -> Object:
        """Returns the `inUse.priceChange` field for the objects. Raises a 400 error if the Meter doesn't exist."""
        meter = await self.reader.get(object_key(METER.plural, "", proposed.meter))
        if meter is None:
            raise invalid("meter", proposed.meter, "the name of an existing Meter")
        change = PriceChange(meter.object(), proposed.prices)
        async for some in in_parts(objects):
            for record in some:
                change.add(record.object())
        return {
            "objects": change.objects,
            "before": decimal_text(change.before),
            "after": decimal_text(change.after),
            "warnings": list(change.warnings()),
        }

    async def _sums(
        self, query: ParsedBillQuery, reader: DaysReader, books: Mapping[str, Books], since: date
    ) -> tuple[BillSums, date]:
        """Adds up one page of the bill, and returns the sums and the page's last date. Days before `since`
        are ignored.
        """
        today = query.now.date()
        first = max(query.first, since, today - timedelta(KEPT_DAYS))
        last = min(query.last, today)
        sums = BillSums(query)
        corrected = set(self.reader.index_values(CORRECTION.plural, DATE_INDEX))
        async with aclosing(reader.days(books, first, last)) as dates:
            async for when, days in dates:
                has_corrections = when.isoformat() in corrected
                sums.add(when, days, self._corrections(when, days if has_corrections else ()))
                if query.by_day and sums.group_count >= self.page_rows and when < last:
                    return sums, when
        return sums, query.last

    def _corrections(self, when: date, accounts: Iterable[str]) -> dict[str, list[CorrectionLine]]:
        """Returns the corrections of the accounts on a date, oldest first."""
        found = {}
        for account in accounts:
            records = self.reader.by_index(CORRECTION.plural, DAY_INDEX, f"{when}/{account}")
            corrections = sorted((record.object() for record in records), key=_creation)
            found[account] = [_correction_line(correction) for correction in corrections]
        return found

    async def _quotas(self, query: ParsedBillQuery, books: Mapping[str, Books]) -> list[QuotaView]:
        """Returns the quotas that currently apply to the spending in `books`.

        A quota is left out if it has been deleted, or if the bill isn't allowed to show it.
        """
        quotas = {
            (quota.name, quota.uid)
            for of_account in books.values()
            for quota in visible_quotas(query, of_account.owners)
        }
        if query.quota_uid:
            quotas.add((query.quota, query.quota_uid))
        found: list[QuotaView] = []
        for name, uid in quotas:
            key = object_key(QUOTA.plural, *name.split("/"))
            record = await self.reader.get(key, resource_version=0)
            if record is not None and (view := self.views.quota(record)).uid == uid:
                found.append(view)
        return found

    def _heading(
        self, query: ParsedBillQuery, metrics: set[str], quotas: Sequence[QuotaView]
    ) -> Object:
        sizes = _declared_sizes(query, quotas)
        restricted = {limit.metric for quota in quotas for limit in _limits(quota)}
        ordered = sorted(metrics, key=lambda metric: (metric != COST, metric))
        return {
            "from": query.first.isoformat(),
            "to": query.last.isoformat(),
            "observedTime": format_rfc3339(query.now),
            **({"currency": self.currency} if self.currency else {}),
            "groupBy": query.group_by,
            "billingLabels": list(self.billing_labels),
            "units": {
                name: str(Unit.BYTES if name in sizes else unit_of(name)) for name in ordered
            },
            "restricted": sorted(filter(query.has_metric, restricted)),
        }

    def _warnings(self, query: ParsedBillQuery) -> Iterator[str]:
        """Yields warnings about the query's parameters.

        The warnings don't depend on recorded spending, so they reveal nothing about it.
        """
        oldest = query.now.date() - timedelta(KEPT_DAYS)
        if query.first < oldest:
            yield f"the days before {oldest} are no longer stored"
        key = query.group_by.removeprefix(LABEL_PREFIX)
        if key != query.group_by and key not in self.billing_labels:
            known = ", ".join(self.billing_labels) or "none"
            yield (
                f"{key} is not a billing label, so it is not being recorded. The billing labels are: {known}. "
                "An administrator can add others with the server's flag --billing-labels"
            )

    async def _meter_warnings(self, query: ParsedBillQuery) -> list[str]:
        """Returns a warning for each Meter that isn't ready, because the bill may then be wrong.

        A Meter that only became unready after the bill's last day is left out.
        """
        metering = await self.metered.metering(cached=True)
        return [
            f"the Meter {meter.name} has not been ready since {format_rfc3339(since)}, so "
            f"spending from then on may be wrong: run `kubectl describe meter {meter.name}` for "
            "details"
            for meter in metering.meters.values()
            if (since := meter.unready_since) is not None
            and since + UNREADY_GRACE_PERIOD <= query.now
            and since.date() <= query.last
        ]


def _limits(quota: QuotaView) -> tuple[QuotaLimit, ...]:
    return (*quota.limits, *(quota.budget.limits if quota.budget else ()))


def _declared_sizes(query: ParsedBillQuery, quotas: Iterable[QuotaView]) -> set[str]:
    """Returns the custom metrics, such as example.com/disk, that should be displayed as sizes in bytes.

    A metric counts as a size if a quota's limit for it has a binary suffix, such as Gi.

    Clients divide sizes by 2^30, so a metric that is mistaken for a size looks like zero in every row of the
    bill. A department admin could cause that for other departments, by putting such a suffix into a child
    quota. So a bill for several namespaces only considers the top-level quotas, and the quota by which the
    bill is filtered.
    """
    return {
        limit.metric
        for quota in quotas
        if query.namespace
        or query.quota == f"{quota.namespace}/{quota.name}"
        or (quota.selects and quota.parent is None)
        for limit in _limits(quota)
        if limit.format == "BinarySI" and not is_fixed_name(limit.metric)
    }


def _present_accounts(books: Mapping[str, Books]) -> dict[str, Books]:
    """Returns the entries of `books` to list under a bill's current usage.

    An entry is listed if it has something in use. A namespace that uses nothing is listed too if a quota
    selects it.
    """
    return {
        account: of_account
        for account, of_account in books.items()
        if of_account.used or (of_account.owners.quotas and "/" not in account)
    }


def _creation(correction: Object) -> str:
    return text_at(correction, "metadata", "creationTimestamp")


def _correction_line(correction: Object) -> CorrectionLine:
    spec = correction["spec"]
    details = {
        "name": correction["metadata"]["name"],
        **{name: spec[name] for name in ("namespace", "date", "reason")},
        "createdBy": text_at(correction, "status", "createdBy"),
    }
    return CorrectionLine(amounts_of(correction), details)


async def _collected(rows: Iterable[Object]) -> list[Object]:
    """Returns the rows as a list, and lets other tasks run while they are formatted."""
    collected = []
    for row in rows:
        collected.append(row)
        if len(collected) % _ROWS_PER_STEP == 0:
            await asyncio.sleep(0)
    return collected
