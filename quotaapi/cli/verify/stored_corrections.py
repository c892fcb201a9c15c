"""Parses Corrections and their monthly sums for the verifier, without using the server's decoders."""

from calendar import monthrange
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date

from apis.garden.storage_keys import corrected_key
from apis.meta.storage.record import Record
from apis.meta.types.units import NanoHours, NanoMillis, Sums
from apis.meta.values import Object
from quotaapi.cli.verify.stored_books import Day, read_amounts, read_owners
from quotaapi.cli.verify.stored_objects import hour_sums_of
from quotaapi.cli.verify.stored_spending import STORED_PERIODS, PeriodSums, no_sums

Entries = Mapping[str, Day[NanoHours]]


@dataclass(frozen=True, slots=True)
class StoredCorrection:
    """A stored Correction. `when` is its `spec.date`, and `quotas` is None if it names none.

    `accounts` and `budgets` are its recorded effects. A budget is identified by its quota's `namespace/name` and uid.
    `shares` divides `accounts` among their owners, and has one item if those never changed.
    `has_exact_parts` is false if it comes from an earlier release, whose shares can have several cloud accounts.
    """

    name: str
    namespace: str
    when: str
    booked: date
    spent: Sums[NanoHours]
    quotas: frozenset[str] | None
    undoes: str
    accounts: Entries
    budgets: Mapping[tuple[str, str], PeriodSums]
    shares: Sequence[Entries]
    has_exact_parts: bool

    @property
    def sums_key(self) -> str:
        return corrected_key(bounds_of(self.when)[0], self.namespace)


@dataclass(slots=True)
class CorrectedSums:
    """The sums of one namespace's Corrections for a month.

    `sums` is keyed by account and `spec.date`. `undone` contains the undos, keyed by their target.
    """

    sums: defaultdict[tuple[str, str], Sums[NanoHours]] = field(default_factory=lambda: defaultdict(Sums[NanoHours]))
    undone: dict[str, str] = field(default_factory=dict)

    def add(self, correction: StoredCorrection) -> None:
        for account, entry in correction.accounts.items():
            self.sums[account, correction.when].update(entry.spent)
        if correction.undoes:
            self.undone[correction.undoes] = correction.name


def bounds_of(when: str) -> tuple[date, date]:
    """Returns the first and last day of `2026-11` or `2026-11-09`."""
    year, month, *day = map(int, when.split("-"))
    days = day or [1, monthrange(year, month)[1]]
    return date(year, month, days[0]), date(year, month, days[-1])


def split_sums_key(key: str) -> tuple[str, date, date]:
    """Returns the namespace of a key under `~corrected/`, and the first and last day of its month."""
    _, month, namespace = key.split("/")
    return namespace, *bounds_of(month)


def read_correction(record: Record) -> StoredCorrection:
    obj = record.object()
    spec = obj["spec"]
    booking = record.header.booking or {}
    accounts = _entries(booking.get("accounts", {}))
    named = (f"{quota['namespace']}/{quota['name']}" for quota in spec.get("quotas", ()))
    return StoredCorrection(
        name=obj["metadata"]["name"],
        namespace=spec["namespace"],
        when=spec["date"],
        booked=date.fromisoformat(obj["status"]["bookingDate"]),
        spent=hour_sums_of(spec["metrics"]),
        quotas=frozenset(named) if "quotas" in spec else None,
        undoes=spec.get("undoes", ""),
        accounts=accounts,
        shares=[_entries(share) for share in booking.get("shares", ())] or [accounts],
        has_exact_parts="rounding" in obj["status"],
        budgets={
            (quota, entry["uid"]): _period_sums(entry["periods"]) for quota, entry in booking.get("budgets", {}).items()
        },
    )


def read_sums(record: Record | None) -> CorrectedSums:
    found = CorrectedSums()
    if record is not None:
        stored = record.object()
        found.undone.update(stored["undone"])
        for account, by_date in stored["sums"].items():
            for when, spent in by_date.items():
                found.sums[account, when] = read_amounts(spent, NanoHours)
    return found


def _period_sums(stored: Mapping[str, Mapping[str, str]]) -> PeriodSums:
    return {**no_sums(), **{STORED_PERIODS[name]: read_amounts(spent, NanoMillis) for name, spent in stored.items()}}


def _entries(stored: Object) -> Entries:
    return {
        account: Day(read_amounts(entry["spent"], NanoHours), read_owners(entry)) for account, entry in stored.items()
    }
