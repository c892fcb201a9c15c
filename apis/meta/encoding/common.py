"""The limits, errors and results that the JSON and YAML codecs share."""

from dataclasses import dataclass, field
from typing import Any

MAX_DEPTH = 230
"""The deepest nesting of a body. orjson encodes 254 levels; the rest is room for the list, Table or watch event that
contains an object in a response.
"""

MAX_REPORTED_DUPLICATES = 100
"""The most duplicate fields that are reported. A body could have a hundred thousand."""

MAX_PATH = 1024
"""The most characters of a path in a message. A long key would otherwise be copied for each value below it."""

INT_MIN = -(2**63)
INT_MAX = 2**64 - 1
"""The range of integers that can be stored. Others would silently become floats."""


class DecodeError(ValueError):
    """The bytes are not one well-formed document. The message is for the client."""


@dataclass(frozen=True, slots=True)
class Decoded:
    """A decoded value.

    `duplicates` are the paths of fields that occur more than once, such as `spec.limits[0].type`; `value` has the last
    occurrence. `size` is the approximate length of the value as JSON, or 0 if that is unknown.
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


def shrink_to_fit(encoded: bytes) -> bytes:
    """Returns a copy of a result of orjson that takes no more memory than its length.

    orjson reserves room for the worst case: 4 KB for any value, and 32 KB for an object of 1.9 KB. `len` does not show
    this, so a cache of such results would exceed its bound many times over.
    """
    return memoryview(encoded).tobytes()
