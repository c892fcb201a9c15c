"""CEL's operators, the `size` function, and the functions that work with optional values."""

import math
import operator
from collections.abc import Callable
from itertools import product
from typing import Any, Final

from admission.policy.cel.datatypes import (
    ABSENT,
    NUMBERS,
    TYPE_NAMES,
    Duration,
    EvaluationError,
    NoSuchKey,
    OptionalValue,
    Timestamp,
    UInt,
    equal,
    int64,
    map_key,
    type_name,
    uint64,
)
from admission.policy.cel.evaluation import Frame, copying
from admission.policy.cel.library.overloads import Overload

ORDERED: Final = (*NUMBERS, bool, str, bytes, Duration, Timestamp)

_ZERO_TIME: Final = -62_135_596_800 * 10**9
"""Go's zero time, which is the start of the year 1."""


def optional_index(frame: Frame, target: Any, key: Any) -> OptionalValue:
    """Evaluates `target[?key]`. As in cel-go, the result is `ABSENT` if the target isn't a list or map."""
    frame.charge(4)
    if type(target) is OptionalValue:
        target = target.value
    if type(target) is list:
        if type(key) not in NUMBERS or key % 1 != 0:
            raise EvaluationError(f"unsupported index type '{type_name(key)}' in list")
        return OptionalValue(target[int(key)]) if 0 <= key < len(target) else ABSENT
    map_key(frame, key)
    return OptionalValue(target[key]) if type(target) is dict and key in target else ABSENT


def index(frame: Frame, target: Any, key: Any) -> Any:
    """Evaluates `target[key]`. If `target` is an optional value, so is the result."""
    found = optional_index(frame, target, key)
    if type(target) is OptionalValue:
        return found
    if found is ABSENT:
        if type(target) is list:
            raise EvaluationError(f"index out of bounds: {key!s:.320}")
        raise NoSuchKey(f"no such key: {key!s:.320}")
    return found.value


def is_in(frame: Frame, wanted: Any, items: list[Any]) -> bool:
    if type(wanted) is str:  # For strings, Python and CEL agree on equality.
        frame.charge(2 + len(items) * (128 + len(wanted)) // 256)
        return wanted in items
    frame.charge(6)
    return any(equal(frame, wanted, item) for item in items)


def quotient(dividend: int, divisor: int) -> int:
    """Divides, rounding towards zero."""
    if not divisor:
        raise EvaluationError("division by zero")
    magnitude = abs(dividend) // abs(divisor)
    return magnitude if (dividend < 0) == (divisor < 0) else -magnitude


def _remainder(dividend: int, divisor: int) -> int:
    if not divisor:
        raise EvaluationError("modulus by zero")
    return dividend - divisor * quotient(dividend, divisor)


def _divide_doubles(dividend: float, divisor: float) -> float:
    return dividend / divisor if divisor else dividend * math.copysign(math.inf, divisor)


def _integers(kind: type, checked: Callable[[int], int]) -> tuple[Overload, ...]:
    return (
        Overload("_+_", (kind, kind), lambda a, b: checked(a + b), 2),
        Overload("_-_", (kind, kind), lambda a, b: checked(a - b), 2),
        Overload("_*_", (kind, kind), lambda a, b: checked(a * b), 2),
        Overload("_/_", (kind, kind), lambda a, b: checked(quotient(a, b)), 4),
        Overload("_%_", (kind, kind), lambda a, b: checked(_remainder(a, b)), 4),
    )


def _ordering(name: str, types: tuple[type, type]) -> Overload:
    compare = _ORDERINGS[name]

    def compare_doubles(left: float, right: float) -> bool:
        if math.isnan(left) or math.isnan(right):
            raise EvaluationError("NaN values cannot be ordered")
        return bool(compare(float(left), float(right)))

    if float in types:
        return Overload(name, types, compare_doubles, 2)
    return Overload(name, types, compare, copying if types[0] in (str, bytes) else 0)


def _value(given: OptionalValue) -> Any:
    if given is ABSENT:
        raise EvaluationError("optional.none() dereference")
    return given.value


def _of_non_zero(value: Any) -> OptionalValue:
    """Implements `optional.ofNonZeroValue`, which wraps a value in an optional.

    Returns `ABSENT` for Go's zero values, such as 0 or an empty string. The types from Kubernetes' libraries
    have no zero value, so they are always wrapped.
    """
    if type(value) is Timestamp:
        return ABSENT if value == _ZERO_TIME else OptionalValue(value)
    return ABSENT if type(value) in TYPE_NAMES and not value else OptionalValue(value)


_ORDERINGS: Final = {"_<_": operator.lt, "_<=_": operator.le, "_>_": operator.gt, "_>=_": operator.ge}
_COMPARABLE: Final = {*product(NUMBERS, NUMBERS), *((kind, kind) for kind in ORDERED)}

OVERLOADS: Final = (
    Overload("_==_", (object, object), equal, metered=True),
    Overload("_!=_", (object, object), lambda frame, a, b: not equal(frame, a, b), metered=True),
    *(_ordering(name, pair) for name in _ORDERINGS for pair in _COMPARABLE),
    Overload("!_", (bool,), operator.not_),
    Overload("-_", (int,), lambda number: int64(-number)),
    Overload("-_", (float,), operator.neg),
    *_integers(int, int64),
    *_integers(UInt, uint64),
    Overload("_+_", (float, float), operator.add),
    Overload("_-_", (float, float), operator.sub),
    Overload("_*_", (float, float), operator.mul),
    Overload("_/_", (float, float), _divide_doubles),
    Overload("_+_", (str, str), operator.add, copying),
    Overload("_+_", (bytes, bytes), operator.add, copying),
    Overload("_+_", (list, list), operator.add, lambda a, b: 2 + (len(a) + len(b)) // 4),
    Overload("_[_]", (object, object), index, metered=True),
    Overload("_[?_]", (object, object), optional_index, metered=True),
    Overload("_in_", (object, list), is_in, metered=True),
    Overload("_in_", (object, dict), lambda frame, key, mapping: map_key(frame, key) in mapping, 2, metered=True),
    *(Overload(name, (kind,), len) for name in ("size", ".size") for kind in (str, bytes, list, dict)),
    Overload("optional.of", (object,), OptionalValue, 2),
    Overload("optional.ofNonZeroValue", (object,), _of_non_zero, 2),
    Overload("optional.none", (), lambda: ABSENT),
    Overload(".hasValue", (OptionalValue,), lambda given: given is not ABSENT),
    Overload(".value", (OptionalValue,), _value),
)
