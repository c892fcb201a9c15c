"""Units convert exactly, and mypy refuses to mix them."""

from admission.quota.model.books import Books, Day
from admission.quota.model.spending import Spending, added
from admission.quota.model.usage import left_of
from admission.quota.model.views import QuotaBudget
from apis.garden.v1beta1.quotas.period import Period
from apis.meta.types.quantity import NANOS, nano_hours_of
from apis.meta.types.units import ZERO, spent_during, to_nano_hours, to_nano_millis


def test_spending_is_rounded_down_to_nano_hours() -> None:
    assert spent_during(2 * NANOS, 1_800_000) == to_nano_millis(nano_hours_of("1"))
    assert to_nano_hours(spent_during(NANOS, 1)) == 277


def mistakes(spending: Spending, budget: QuotaBudget, books: Books, day: Day) -> list[object]:
    """This is a test for mypy, which fails on an unnecessary `type: ignore`. It is never called."""
    return [
        spending.spent(budget.period, "cpu") >= budget.limits[0].nanos,  # type: ignore[operator]
        day.spent.get("cpu", ZERO) + books.today.get("cpu", ZERO),  # type: ignore[operator]
        day.spent["cpu"] - spending.rate["cpu"] * 24,  # type: ignore[operator]
        day.spent["cpu"] == books.today["cpu"],  # type: ignore[comparison-overlap]
        spending.with_correction({Period.DAY: day.spent}),  # type: ignore[dict-item]
        left_of(budget.limits, spending.used),  # type: ignore[arg-type]
        added(day.spent, books.today),  # type: ignore[type-var]
    ]
