"""Converts the Corrections in an export of format 5.

Format 5 showed a Correction on the bill of the day that it corrects, under that day's owners. Those bills must stay as
they were, so that day becomes the booking date, and its owners are copied into the Correction.

Format 5 didn't record how a Correction changed budgets. Their sums are imported as they are, and an undo of such a
Correction only changes the bill.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from datetime import date

from admission.quota.history.bookings import AccountEntry, Booking, CorrectedMonth
from admission.quota.model.books import Owners
from admission.quota.model.selection import Selection
from apis.garden.storage_keys import corrected_key
from apis.garden.v1beta1.reports.correction import amounts_of
from apis.meta.storage.record import Header, Record
from apis.meta.values import Object
from storage.etcd import wire


def convert_corrections(records: Iterable[Record]) -> Iterator[Record]:
    """Yields all other records unchanged, and then the Corrections and their sums in the current format.

    `records` must be in key order, as in an export, so that Corrections come before the days that they correct.
    """
    corrections: dict[str, Object] = {}
    ledgers: dict[str, Record] = {}
    recorded: dict[str, Owners | None] = {}
    for record in records:
        if record.key.startswith("garden.sapcloud.io/corrections/"):
            corrections[record.key] = wire.decode(record.body)
            recorded[_day_key(corrections[record.key])] = None
            continue
        if record.key.startswith(".ledger/namespaces/"):
            ledgers[record.key.split("/")[2]] = record
        elif record.key in recorded:
            recorded[record.key] = Owners.decode(wire.decode(record.body))
        if not record.key.startswith("~corrected/"):
            yield record
    months: defaultdict[str, CorrectedMonth] = defaultdict(CorrectedMonth)
    for key, correction in corrections.items():
        namespace = correction["spec"]["namespace"]
        day = date.fromisoformat(correction["spec"]["date"])
        owners = recorded[_day_key(correction)] or _owners_in_ledger(ledgers.get(namespace), day)
        booking = Booking(day, "", {namespace: AccountEntry(amounts_of(correction), owners)}, {})
        correction["status"]["bookingDate"] = day.isoformat()
        sum_key = corrected_key(day, namespace)
        months[sum_key] = months[sum_key].including(correction, booking)
        yield Record(key, 0, 0, wire.encode(correction), Header(booking=booking.encode()))
    for key, month in months.items():
        yield Record(key, 0, 0, month.encode())


def _day_key(correction: Object) -> str:
    return f"~days/{correction['spec']['date']}/{correction['spec']['namespace']}"


def _owners_in_ledger(ledger: Record | None, day: date) -> Owners:
    if ledger is None:
        return Owners()
    for span in (ledger.header.books or {}).get("ended", ()):
        if span["first"] <= day.isoformat() <= span["last"]:
            return Owners.decode(span["owners"])
    return Selection.of_record(ledger).owners
