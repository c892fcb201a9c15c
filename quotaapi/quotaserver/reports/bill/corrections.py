"""Finds the Corrections on a bill. Each one records its own amounts and owners, so they need no history."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import field
from datetime import date

from admission.quota.history.bookings import Booking, BudgetEntry, Entries
from apis.garden.v1beta1.reports.correction import BOOKING_INDEX, CORRECTION, NAMESPACE_INDEX, days_of, is_rounded_up
from apis.meta.storage.record import Record
from apis.meta.unstructured import text_at
from apis.meta.values import Object, valueclass
from quotaapi.apiserver.offload import in_parts
from quotaapi.quotaserver.reports.scope import ReportScope
from quotaapi.quotaserver.reports.sources import ReportSources


@valueclass
class BookedCorrection:
    """What a Correction adds to the bill, for each of its owners, and to budgets.

    `details` is the field `correction` of its rows.
    """

    shares: Sequence[Entries]
    details: Object
    budgets: Mapping[str, BudgetEntry] = field(default_factory=dict)

    @property
    def days(self) -> tuple[date, date]:
        """The first and the last day that it corrects."""
        return days_of(self.details["date"])


async def booked_corrections(
    sources: ReportSources, scope: ReportScope, first: date, last: date
) -> dict[date, list[BookedCorrection]]:
    """Returns the Corrections that were booked from `first` to `last` inclusive, by booking date and oldest first.

    It leaves out those of an earlier namespace with the same name. `reports/accounts.py` applies the rest of the scope.
    """
    found = []
    undos = {}
    # An undo can be on any later bill.
    async for some in in_parts(_candidates(sources, scope, first)):
        for record in some:
            correction = record.object()
            if undone := correction["spec"].get("undoes"):
                undos[undone] = correction["metadata"]["name"]
            when = date.fromisoformat(correction["status"]["bookingDate"])
            if first <= when <= last and not _is_of_predecessor(booking := Booking.of_record(record), scope):
                booked = BookedCorrection(booking.all_shares, _details(correction), booking.budgets)
                found.append((_order(correction), when, booked))
    by_date = defaultdict(list)
    for _, when, booked in sorted(found, key=lambda entry: entry[0]):
        if undo := undos.get(booked.details["name"]):
            booked.details["undoneBy"] = undo
        by_date[when].append(booked)
    return dict(by_date)


def _candidates(sources: ReportSources, scope: ReportScope, first: date) -> list[Record]:
    reader = sources.reader
    if scope.namespace:
        return list(reader.by_index(CORRECTION.plural, NAMESPACE_INDEX, scope.namespace))
    return [
        record
        for when in reader.index_values(CORRECTION.plural, BOOKING_INDEX)
        if first.isoformat() <= when
        for record in reader.by_index(CORRECTION.plural, BOOKING_INDEX, when)
    ]


def _is_of_predecessor(booking: Booking, scope: ReportScope) -> bool:
    has_other_uid = bool(scope.namespace_uid) and booking.namespace_uid not in ("", scope.namespace_uid)
    return has_other_uid or booking.since < scope.since


def _order(correction: Object) -> tuple[str, bool, str]:
    """Returns a sort key. An undo follows its Correction, even if both were created in the same second."""
    metadata = correction["metadata"]
    return text_at(metadata, "creationTimestamp"), "undoes" in correction["spec"], metadata["name"]


def _details(correction: Object) -> Object:
    spec = correction["spec"]
    return {
        "name": correction["metadata"]["name"],
        **{name: spec[name] for name in ("namespace", "date", "reason", "undoes") if name in spec},
        **{name: text_at(correction, "status", name) for name in ("bookingDate", "createdBy")},
        **({"roundedUp": True} if is_rounded_up(correction) else {}),
    }
