"""The units of amounts, as types that mypy tells apart. A *nano* is 10^-9 of a metric's own unit.

    Nanos        an amount at one moment, such as usage or a limit     one CPU is 10^9
    NanoHours    an amount times a time, in budgets and the bill       one CPU hour is 10^9
    NanoMillis   the same, in the running sums of ledgers              one CPU hour is 3.6 * 10^15

It is a type error to add, subtract or compare amounts in different units, or to pass one where another is expected.
Multiplying or dividing by a plain number keeps the unit, so use this module's functions to convert. To give a plain
number a unit, call the type. Code that works for any unit, such as formatting, simply takes an `int`.

At run time, all three types are `int` itself, so arithmetic costs nothing extra. `NewType` wouldn't be enough: it
allows `spent >= limit` for any two units, and the sum of two amounts would lose its unit.
"""

from collections import Counter
from typing import TYPE_CHECKING, Final, Self, TypeVar, cast, overload

if TYPE_CHECKING:
    from collections.abc import Mapping

    class _Amount(int):
        # Accepting fewer operands than `int` does is the purpose of this class.
        def __add__(self, other: Self, /) -> Self: ...  # type: ignore[override]
        def __radd__(self, other: Self, /) -> Self: ...  # type: ignore[override]
        def __sub__(self, other: Self, /) -> Self: ...  # type: ignore[override]
        def __rsub__(self, other: Self, /) -> Self: ...  # type: ignore[override]
        def __lt__(self, other: Self, /) -> bool: ...  # type: ignore[override]
        def __le__(self, other: Self, /) -> bool: ...  # type: ignore[override]
        def __gt__(self, other: Self, /) -> bool: ...  # type: ignore[override]
        def __ge__(self, other: Self, /) -> bool: ...  # type: ignore[override]
        def __neg__(self) -> Self: ...
        def __abs__(self) -> Self: ...
        def __mul__(self, factor: int, /) -> Self: ...
        def __rmul__(self, factor: int, /) -> Self: ...
        def __mod__(self, step: int, /) -> Self: ...
        @overload
        def __floordiv__(self, other: _Amount, /) -> int: ...  # type: ignore[overload-overlap]
        @overload
        def __floordiv__(self, divisor: int, /) -> Self: ...
        def __floordiv__(self, divisor: int, /) -> int: ...

    class Nanos(_Amount): ...

    class NanoHours(_Amount): ...

    class NanoMillis(_Amount): ...

    class _Zero(Nanos, NanoHours, NanoMillis): ...

else:
    Nanos = int
    NanoHours = int
    NanoMillis = int

AnyAmount = TypeVar("AnyAmount", Nanos, NanoHours, NanoMillis)

if TYPE_CHECKING:

    class Sums(dict[str, AnyAmount]):
        """A `Counter` of amounts by metric. Unlike `Counter`, this type keeps their unit."""

        def update(self, other: Mapping[str, AnyAmount], /) -> None: ...  # type: ignore[override]
        def subtract(self, other: Mapping[str, AnyAmount], /) -> None: ...
        def total(self) -> AnyAmount: ...
        def __add__(self, other: Self, /) -> Self: ...
        def __sub__(self, other: Self, /) -> Self: ...
        def __pos__(self) -> Self: ...

else:
    Sums = Counter

ZERO: Final = cast("_Zero", 0)
"""Zero in every unit. Write `usage.get(metric, ZERO)` and `sum(amounts, ZERO)`, because `0` loses the unit."""

_MILLIS_PER_HOUR: Final = 3_600_000


def spent_during(rate: Nanos, millis: int) -> NanoMillis:
    """Returns how much a running amount spends in that many milliseconds."""
    # This runs for every metric of every ledger that is written, so it saves the call of `NanoMillis`.
    return rate * millis  # type: ignore[return-value]


def to_nano_hours(spent: NanoMillis) -> NanoHours:
    """Converts spending to the unit of budgets and the bill, rounding down."""
    return NanoHours(spent // _MILLIS_PER_HOUR)


def to_nano_millis(spent: NanoHours) -> NanoMillis:
    return NanoMillis(spent * _MILLIS_PER_HOUR)
