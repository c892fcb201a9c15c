"""The result of decoding, and the limits for every format. Import them from `codec`."""

from dataclasses import dataclass, field
from typing import Any

MAX_DEPTH = 230
"""Levels of nesting in a body. orjson encodes 254; the difference leaves room for what contains an object in
responses (a list, a row of a Table, a watch event)."""

MAX_REPORTED_DUPLICATES = 100
"""Paths of duplicate fields that are reported. A body could have a hundred thousand."""

MAX_PATH = 1024
"""Characters of a path in a message. A long key would be copied for each value below it."""

INT_MIN, INT_MAX = -(2**63), 2**64 - 1
"""Integers that can be stored. Others would silently become floats."""


class DecodeError(ValueError):
    """The bytes are not one well-formed document. The message is for the client."""


@dataclass(frozen=True, slots=True)
class Decoded:
    """A decoded value.

    `duplicates`: paths of fields that occur more than once (`metadata.name`, `spec.limits[0].type`). The
    last occurrence is in `value`. `size`: the approximate length of the value as JSON; 0 if unknown.
    """

    value: Any
    duplicates: tuple[str, ...] = ()
    size: int = field(default=0, compare=False)


def too_deep() -> DecodeError:
    return DecodeError(f"exceeded max depth of {MAX_DEPTH}")


def out_of_range(digits: str) -> DecodeError:
    shown = digits if len(digits) <= 40 else f"{digits[:40]}..."
    return DecodeError(f"number {shown} is out of the range of 64 bits")


def yaml_error(problem: str) -> DecodeError:
    return DecodeError(f"error converting YAML to JSON: yaml: {problem}")
