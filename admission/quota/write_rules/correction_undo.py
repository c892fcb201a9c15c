"""Checks and books a Correction that reverses another.

An undo reverses what was recorded, and not what was asked for. A credit of 900 takes nothing from a budget that has
spent nothing, so its undo must not add 900. The undo of a charge is a credit, so it has to fit what is left.
"""

from collections.abc import Iterator, Mapping, Sequence

from admission.quota.dependencies import Dependencies, RequiredKeys
from admission.quota.history.bookings import Booking, CorrectedMonth, negated
from admission.quota.history.corrected_days import CorrectedDays
from admission.quota.ledgers.balances import Balances
from admission.quota.model.spending import millis_of
from admission.quota.write_rules.booking_change import (
    BookingChange,
    age_errors,
    month_quota_keys,
    read_debts,
    spending_keys,
)
from admission.quota.write_rules.corrected_budgets import budget_keys
from admission.quota.write_rules.spending_parts import Part
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.common.amounts import decimal_text
from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.reports.correction import CORRECTION, amounts_of
from apis.meta import field_errors
from apis.meta.field_errors import FieldError
from apis.meta.storage.transaction import Snapshot
from apis.meta.values import Object


class CorrectionUndo(BookingChange):
    """Creates a Correction with `spec.undoes`, and fills in its spec from the Correction that it names."""

    @property
    def _original_key(self) -> str:
        return object_key(CORRECTION.plural, "", self._spec["undoes"])

    async def look_up(self, dependencies: Dependencies) -> None:
        record = await dependencies.read(self._original_key)
        # Undoing a credit only adds, so it doesn't depend on what is left.
        if record is not None and max(amounts_of(original := record.object()).values()) > 0:
            await self._look_up_month(dependencies, original["spec"])
        else:
            self.use((), (), millis_of(dependencies.clock()))

    def required_keys(self, known: Mapping[str, Snapshot], /) -> RequiredKeys:
        shared = frozenset((self._original_key,))
        if self._original_key not in known:
            return RequiredKeys(missing=shared)
        if (original := known[self._original_key].record) is None:
            return RequiredKeys(shared=shared)
        spec = original.object()["spec"]
        keys = spending_keys(spec)
        if missing := keys - known.keys():
            return RequiredKeys(missing=missing)
        quotas = list(Booking.of_record(original).budgets)
        days = self._days(spec, lambda key: known[key].record)
        written = keys.union(*(budget_keys(spec["namespace"], quota) for quota in quotas))
        return RequiredKeys(written, shared | frozenset(month_quota_keys(days, quotas).values()) - written)

    def _plan(self, balances: Balances) -> tuple[Object, CorrectedDays, Booking]:
        if (record := balances.read(self._original_key)) is None:
            detail = "there is no such Correction; to list them, run `kubectl get corrections`"
            raise self._attributes.invalid(field_errors.invalid("spec.undoes", self._spec["undoes"], detail))
        original = record.object()
        days = self._days(original["spec"], balances.read)
        self._refuse(self._errors(original, days.earlier))
        self._refuse(age_errors(original["spec"]["date"], balances.now_millis))
        booking = Booking.of_record(record).reversed()
        if min(booking.accounts[days.namespace].spent.values()) < 0:
            self._require_current(balances, days)
            self._refuse(self._overdraft_errors(read_debts(balances, days, booking.budgets).overdrawn(booking)))
        if "rounding" in original["status"]:  # Both have to show the same amount.
            self._correction.setdefault("status", {})["rounding"] = original["status"]["rounding"]
        if "budgetChanges" not in original["status"]:
            self.warnings = (
                "the Correction was imported without a record of its budget changes, so this undo changes no budget",
            )
        derived = {
            "namespace": days.namespace,
            "date": original["spec"]["date"],
            "metrics": {metric: decimal_text(-amount) for metric, amount in amounts_of(original).items()},
        }
        return derived | self._spec, days, booking

    def _overdraft_errors(self, overdrawn: Sequence[Part]) -> Iterator[FieldError]:
        """Yields an error if undoing a charge would make the bill of an account or a team negative."""
        if not overdrawn:
            return
        quotas = {owners.quotas[0].name for part in overdrawn for owners in part.bound.values()}
        bills = some_names(sorted(quotas)) if quotas else "a team that it was charged to"
        detail = f"this charge has since been credited, so the bill of {bills} would be negative; undo the credit first"
        yield field_errors.invalid("spec.undoes", self._spec["undoes"], detail)

    def _errors(self, original: Object, earlier: CorrectedMonth) -> Iterator[FieldError]:
        name = self._spec["undoes"]
        if "undoes" in original["spec"]:
            yield field_errors.invalid("spec.undoes", name, "is itself an undo; create a new Correction instead")
        if name in earlier.undone:
            yield field_errors.invalid("spec.undoes", name, f"has already been undone by {earlier.undone[name]}")
        for field in ("namespace", "date"):
            if self._spec.get(field) not in (None, original["spec"][field]):
                detail = f"must be omitted, or be {original['spec'][field]} as in the Correction {name}"
                yield field_errors.invalid(f"spec.{field}", self._spec[field], detail)
        if "metrics" in self._spec and amounts_of(self._correction) != negated(amounts_of(original)):
            yield field_errors.forbidden(
                "spec.metrics", f"must be omitted, or be the opposite of the amounts in {name}"
            )
