"""What creating a Correction (`correction_change.py`) and undoing one (`correction_undo.py`) have in common.

One transaction writes the Correction, the budgets and the `CorrectedMonth`.

A transaction can't search for the accounts of quotas with bindings, so they are read beforehand. That is safe, because
their spending only ever grows. The month's earlier Corrections are read beforehand too, because keeping sums by part
would change the stored format. If another is stored in between, a credit starts again.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import timedelta
from itertools import chain
from types import MappingProxyType

from admission.interface import ObjectWrite
from admission.quota.dependencies import Dependencies
from admission.quota.history.bookings import Booking, CorrectedMonth
from admission.quota.history.corrected_days import CorrectedDays
from admission.quota.history.spending_history import KEPT_DAYS, day_keys
from admission.quota.ledgers.balances import Balances
from admission.quota.model.selection import Selection
from admission.quota.model.spending import day_of, millis_of
from admission.quota.write_rules.change import ObjectChange
from admission.quota.write_rules.charge_path import UnresolvedError
from admission.quota.write_rules.corrected_budgets import CorrectedBudget
from admission.quota.write_rules.correction_status import bill_changes, stored_status, unchanged_budgets
from admission.quota.write_rules.debts import Debts
from apis.garden.storage_keys import CORRECTED, corrected_key, namespace_ledger_key
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.reports.correction import MAX_QUOTAS, days_of
from apis.meta import field_errors
from apis.meta.field_errors import FieldError
from apis.meta.storage.record import NO_HEADER, Header, Record, encode_body
from apis.meta.unstructured import text_at
from apis.meta.values import Object


class BookingChange(ObjectChange, ABC):
    """Creates a Correction. Later writes can only change its metadata, and are ordinary `ObjectChange`s.

    Call `look_up` or `use` before it is evaluated.
    """

    _bound: Sequence[Record] = ()
    _bookings: Mapping[str, Sequence[Booking]] = MappingProxyType({})
    _current = Selection("")
    _newest_revision = 0
    _now_millis = 0

    def __init__(self, write: ObjectWrite, correction: Object) -> None:
        super().__init__(write)
        self._correction = correction
        self._spec: Object = correction["spec"]
        self._choices: list[Object] = []

    @abstractmethod
    async def look_up(self, dependencies: Dependencies) -> None:
        """Reads what a transaction can't search for. Raises storage errors."""

    async def _look_up_month(self, dependencies: Dependencies, spec: Object) -> None:
        first, _ = days_of(spec["date"])
        earlier = await dependencies.month_corrections(spec["namespace"], spec["date"])
        now_millis = millis_of(dependencies.clock())
        self.use(await dependencies.bound_spending(spec["namespace"], first), earlier, now_millis)

    def use(self, bound: Sequence[Record], month_corrections: Sequence[Record], now_millis: int) -> None:
        """Sets the results of the lookups in `Dependencies`, and the time up to which spending can be corrected.

        The time is fixed so that `required_keys` and `apply` find the same days, and therefore the same quotas.
        """
        self._bound = bound
        self._newest_revision = max((record.mod_revision for record in month_corrections), default=0)
        earlier = [(record.object(), record) for record in month_corrections if not record.key.startswith(CORRECTED)]
        bookings: dict[str, list[Booking]] = {}
        for correction, record in sorted(earlier, key=lambda found: text_at(found[0], "metadata", "creationTimestamp")):
            bookings.setdefault(correction["spec"]["date"], []).append(Booking.of_record(record))
        self._bookings = bookings
        self._now_millis = now_millis

    @abstractmethod
    def _plan(self, balances: Balances) -> tuple[Object, CorrectedDays, Booking]:
        """Returns the complete spec, the corrected days and the intended effects.

        It also sets `warnings` and `_choices`. Raises StatusError.
        """

    def apply(self, balances: Balances, *, enter: bool) -> None:
        balances.read(self.key)
        spec, days, wanted = self._plan(balances)
        first, last = days_of(spec["date"])
        budgets = {
            name: CorrectedBudget(balances, days.namespace, quota, entry, (first, last))
            for name, entry in sorted(wanted.budgets.items())
            if (quota := balances.quota(QuotaRef.parse(name).key)) is not None and quota.uid == entry.uid
        }
        # The object is completed in place, because a dry run responds with it.
        self._correction["spec"] = spec
        self._correction.setdefault("status", {}).update(stored_status(balances, days, wanted, budgets.values()))
        self.warnings = (*self.warnings, *unchanged_budgets(spec, budgets, wanted))
        if self._attributes.dry_run:
            self._correction["status"].update(billChanges=bill_changes(wanted), quotaChoices=self._choices)
        if not enter:
            return
        for budget in budgets.values():
            budget.enter()
        ledger = balances.namespace_ledger(days.namespace)
        if any(ledger.books.days(*days_of(f"{first:%Y-%m}"))):
            # Storing the ledger's time keeps a replica whose clock is behind from making the month smaller.
            ledger.touched = True
        if "undoes" not in spec and days.takes_owners_from(day_of(ledger.now_millis)):
            ledger.pin_owners()
        booking = replace(wanted, budgets={name: budget.entry for name, budget in budgets.items()})
        month = days.earlier.including(self._correction, booking)
        balances.put(corrected_key(first, days.namespace), month.encode(), NO_HEADER)
        balances.put(self.key, encode_body(self._correction), Header(booking=booking.encode()))

    def _days(self, spec: Object, read: Callable[[str], Record | None]) -> CorrectedDays:
        sum_key = corrected_key(days_of(spec["date"])[0], spec["namespace"])
        records = (*filter(None, map(read, spending_keys(spec) - {sum_key})), *self._bound)
        earlier = CorrectedMonth.of_record(read(sum_key))
        return CorrectedDays(
            spec["namespace"], spec["date"], records, earlier, self._now_millis, self._current.owners, self._bookings
        )

    def _require_current(self, balances: Balances, days: CorrectedDays) -> None:
        """Raises UnresolvedError if a Correction that matters has been stored since the lookup."""
        sums = balances.read(corrected_key(days_of(days.when)[0], days.namespace))
        if sums and sums.mod_revision > self._newest_revision and days.earlier.matters_for(days.namespace, days.when):
            raise UnresolvedError(f"the corrections of namespace {days.namespace} for {days.month}")

    def _refuse(self, errors: Iterable[FieldError]) -> None:
        if found := list(errors):
            raise self._attributes.invalid(*found)


def spending_keys(spec: Object) -> frozenset[str]:
    """Returns the keys of the namespace's own spending in the corrected month, and of the `CorrectedMonth`."""
    namespace = spec["namespace"]
    first, _ = days_of(spec["date"])
    history = day_keys(namespace, *days_of(f"{first:%Y-%m}"))
    return frozenset((namespace_ledger_key(namespace), *history, corrected_key(first, namespace)))


def month_quota_keys(days: CorrectedDays, chosen: Iterable[str]) -> dict[str, str]:
    """Returns the keys of the chosen quotas, and then of the month's others, as far as the guards allow."""
    all_owners = chain(*days.owners().values(), days.idle_owners().values())
    others = sorted({quota.name for owners in all_owners for quota in owners.quotas})
    return {name: QuotaRef.parse(name).key for name in list(dict.fromkeys((*chosen, *others)))[:MAX_QUOTAS]}


def read_debts(balances: Balances, days: CorrectedDays, chosen: Iterable[str]) -> Debts:
    keys = month_quota_keys(days, chosen)
    return Debts(days, {name: view for name, key in keys.items() if (view := balances.quota(key))})


def age_errors(when: str, now_millis: int) -> Iterator[FieldError]:
    today = day_of(now_millis)
    oldest = today - timedelta(KEPT_DAYS)
    if not oldest <= days_of(when)[0] <= today:
        detail = f"must be between {oldest}, the oldest day that is kept, and today, {today}"
        yield field_errors.invalid("spec.date", when, detail)
