"""The stored effects of Corrections. `write_rules/correction_change.py` explains how they are decided.

A Correction's header has its `Booking`: what it has added to the bill and to budgets. So a bill needs no other record
to show a Correction, even after the corrected day has been pruned, and an undo knows exactly what to reverse.

A `CorrectedMonth` sums up the Corrections for one namespace's spending in one month. Each new Correction rewrites it,
so two concurrent ones can neither credit the same spending nor undo the same Correction.
"""

from collections.abc import Mapping
from dataclasses import field
from datetime import date
from functools import reduce
from typing import Any

from admission.quota.model.books import Owners, decode_amounts, encode_amounts
from admission.quota.model.spending import Spent, added
from apis.garden.v1beta1.quotas.period import Period
from apis.meta.encoding import codec
from apis.meta.storage.record import InconsistentRecord, Record
from apis.meta.types.units import AnyAmount, NanoHours, NanoMillis
from apis.meta.values import Object, valueclass

Amounts = Mapping[str, NanoHours]
"""Signed amounts by canonical metric name."""


def negated(amounts: Mapping[str, AnyAmount]) -> dict[str, AnyAmount]:
    return {metric: -amount for metric, amount in amounts.items()}


@valueclass
class AccountEntry:
    """What a Correction adds to one account of the bill (see `spending_history.py`), and whom that is attributed to."""

    spent: Amounts
    owners: Owners

    def encode(self) -> Object:
        return {"spent": encode_amounts(self.spent), **self.owners.encode()}

    @classmethod
    def decode(cls, stored: Mapping[str, Any]) -> AccountEntry:
        return cls(decode_amounts(stored["spent"], NanoHours), Owners.decode(stored))


Entries = Mapping[str, AccountEntry]
"""What a Correction, or one share of it, adds to each account."""


def _reversed(entries: Entries) -> Entries:
    return {name: AccountEntry(negated(entry.spent), entry.owners) for name, entry in entries.items()}


def _encoded(entries: Entries) -> Object:
    return {name: entry.encode() for name, entry in entries.items()}


def _decoded(stored: Mapping[str, Any]) -> Entries:
    return {name: AccountEntry.decode(entry) for name, entry in stored.items()}


@valueclass
class BudgetEntry:
    """What a Correction adds to the sums of the quota with this `uid`, for each type of period."""

    uid: str
    periods: Mapping[Period, Spent]

    def encode(self) -> Object:
        periods = {period.value: encode_amounts(spent) for period, spent in self.periods.items()}
        return {"uid": self.uid, "periods": periods}

    @classmethod
    def decode(cls, stored: Mapping[str, Any]) -> BudgetEntry:
        periods = stored["periods"].items()
        return cls(stored["uid"], {Period(name): decode_amounts(spent, NanoMillis) for name, spent in periods})


@valueclass
class Booking:
    """The effects of one Correction. `budgets` is keyed by the quota's `namespace/name`.

    Two fields keep the Correction from a later namespace with the same name. `since` is the first of the corrected days
    that has spending, or else the last one. `namespace_uid` is the namespace's uid, or empty if it is unknown.

    If it is for several teams or cloud accounts, `shares` divides `accounts` among them. Otherwise it is empty.
    """

    since: date
    namespace_uid: str
    accounts: Entries
    budgets: Mapping[str, BudgetEntry]
    shares: tuple[Entries, ...] = ()

    @property
    def all_shares(self) -> tuple[Entries, ...]:
        """The `shares`, or else all of `accounts` as a single one."""
        return self.shares or (self.accounts,)

    def reversed(self) -> Booking:
        """Returns a booking with the opposite amounts."""
        shares = tuple(map(_reversed, self.shares))
        budgets = {
            name: BudgetEntry(entry.uid, {period: negated(spent) for period, spent in entry.periods.items()})
            for name, entry in self.budgets.items()
        }
        return Booking(self.since, self.namespace_uid, _reversed(self.accounts), budgets, shares)

    def encode(self) -> Object:
        """Encodes the booking for `Header.booking`."""
        return {
            "since": self.since.isoformat(),
            "namespaceUID": self.namespace_uid,
            "accounts": _encoded(self.accounts),
            **({"shares": list(map(_encoded, self.shares))} if self.shares else {}),
            "budgets": {name: entry.encode() for name, entry in self.budgets.items()},
        }

    @classmethod
    def of_record(cls, correction: Record) -> Booking:
        if (stored := correction.header.booking) is None:
            raise InconsistentRecord(f"a Correction has no booking: {correction.key}")
        return cls(
            date.fromisoformat(stored["since"]),
            stored["namespaceUID"],
            _decoded(stored["accounts"]),
            {name: BudgetEntry.decode(entry) for name, entry in stored["budgets"].items()},
            tuple(map(_decoded, stored.get("shares", ()))),
        )


@valueclass
class CorrectedMonth:
    """The Corrections whose `spec.date` is one month or a day in it, for one namespace.

    `sums` is keyed by account and then by `spec.date`. `undone` maps each undone Correction's name to its undo's name.
    """

    sums: Mapping[str, Mapping[str, Amounts]] = field(default_factory=dict)
    undone: Mapping[str, str] = field(default_factory=dict)

    def sum_within(self, account: str, when: str) -> Amounts:
        """Returns the sum of the Corrections for a `spec.date`. The sum for a month includes those for its days."""
        by_date = self.sums.get(account, {})
        nothing: Amounts = {}
        return reduce(added, (spent for text, spent in by_date.items() if text.startswith(when)), nothing)

    def matters_for(self, namespace: str, when: str) -> bool:
        """Reports whether these Corrections can affect one for a `spec.date`. Credits for other single days can't."""
        dates = self.sums.get(namespace, {})
        amounts = (amount for by_date in self.sums.values() for spent in by_date.values() for amount in spent.values())
        return any(text.startswith(when) or when.startswith(text) for text in dates) or max(amounts, default=0) > 0

    def including(self, correction: Object, booking: Booking) -> CorrectedMonth:
        """Returns a copy that also has a new Correction."""
        spec = correction["spec"]
        sums = {account: dict(by_date) for account, by_date in self.sums.items()}
        for account, entry in booking.accounts.items():
            by_date = sums.setdefault(account, {})
            by_date[spec["date"]] = added(by_date.get(spec["date"], {}), entry.spent)
        undone = dict(self.undone)
        if "undoes" in spec:
            undone[spec["undoes"]] = correction["metadata"]["name"]
        return CorrectedMonth(sums, undone)

    def encode(self) -> bytes:
        sums = {
            account: {when: encode_amounts(spent) for when, spent in by_date.items()}
            for account, by_date in self.sums.items()
        }
        return codec.encode({"sums": sums, "undone": dict(self.undone)})

    @classmethod
    def of_record(cls, record: Record | None) -> CorrectedMonth:
        if record is None:
            return cls()
        stored = record.object()
        sums = {
            account: {when: decode_amounts(spent, NanoHours) for when, spent in by_date.items()}
            for account, by_date in stored["sums"].items()
        }
        return cls(sums, stored["undone"])
