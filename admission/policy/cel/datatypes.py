"""CEL's values in Python. JSON values and bytes represent themselves; every other class has a `type_name`."""

from typing import Any, ClassVar, Final

from admission.policy.cel.evaluation import Frame
from apis.meta.values import valueclass


class CompilationError(Exception):
    """The text is not a valid expression.

    `undeclared` is the unknown variable, and `unexpected` the token at a syntax error, if that is the cause.
    """

    def __init__(self, message: str, *, undeclared: str = "", unexpected: str = "") -> None:
        super().__init__(message)
        self.undeclared = undeclared
        self.unexpected = unexpected


class EvaluationError(Exception):
    """CEL's error value."""


class NoSuchField(EvaluationError):
    """A field is selected that the object lacks."""


class NoSuchKey(EvaluationError):
    """A map lacks an entry."""


class UInt(int):
    __slots__ = ()
    type_name = "uint"


class Duration(int):
    """A duration in nanoseconds."""

    __slots__ = ()
    type_name = "google.protobuf.Duration"


class Timestamp(int):
    """A time in nanoseconds since 1970."""

    __slots__ = ()
    type_name = "google.protobuf.Timestamp"


@valueclass
class TypeValue:
    type_name: ClassVar = "type"
    name: str


@valueclass
class OptionalValue:
    """An optional value. The only empty one is `ABSENT`."""

    type_name: ClassVar = "optional_type"
    value: Any


ABSENT: Final = OptionalValue(object())
NUMBERS: Final = (int, UInt, float)
NO_OVERLOAD: Final = "no such overload"

TYPE_NAMES: Final[dict[type, str]] = {
    type(None): "null_type",
    bool: "bool",
    int: "int",
    float: "double",
    str: "string",
    bytes: "bytes",
    list: "list",
    dict: "map",
    **{kind: kind.type_name for kind in (UInt, Duration, Timestamp, TypeValue, OptionalValue)},
}


def type_name(value: Any) -> str:
    return TYPE_NAMES.get(type(value)) or value.type_name


def int64(number: int) -> int:
    if not -(2**63) <= number < 2**63:
        raise EvaluationError("integer overflow")
    return number


def uint64(number: int) -> UInt:
    if not 0 <= number < 2**64:
        raise EvaluationError("unsigned integer overflow")
    return UInt(number)


def boolean(value: object) -> bool:
    if type(value) is not bool:
        raise EvaluationError(NO_OVERLOAD)
    return value


def optional(value: object) -> OptionalValue:
    if type(value) is not OptionalValue:
        raise EvaluationError(NO_OVERLOAD)
    return value


def map_key(frame: Frame, key: Any) -> Any:
    """Checks the type of a map key, charges for one lookup, and returns the key."""
    if type(key) is str:
        frame.charge(len(key) // 64)
    elif type(key) not in (bool, *NUMBERS):
        raise EvaluationError(f"unsupported key type: {type_name(key)}")
    return key


def equal(frame: Frame, left: Any, right: Any) -> bool:
    """Reports whether two values are equal. Values of different types never are, unless both are numbers."""
    kind = type(left)
    frame.charge(3 + len(left) // 256 if kind is str or kind is bytes else 3)
    if kind is not type(right):
        return kind in NUMBERS and type(right) in NUMBERS and left == right
    if kind is list or kind is dict:
        return len(left) == len(right) and _equal_items(frame, left, right)
    if kind is OptionalValue:
        return equal(frame, left.value, right.value)
    if kind not in TYPE_NAMES:
        frame.charge(40)  # The library's types compare themselves, and have a bounded size.
    return bool(left == right)


def _equal_items(frame: Frame, left: Any, right: Any) -> bool:
    frame.charge(8 + len(left))
    if type(left) is list:
        return all(equal(frame, *pair) for pair in zip(left, right, strict=True))
    return all(
        map_key(frame, key) in right and equal(frame, value, right[key])
        for key, value in left.items()
    )
