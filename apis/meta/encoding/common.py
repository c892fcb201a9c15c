"""The limits, errors and results that the JSON and YAML codecs share."""

from dataclasses import dataclass, field
from typing import Any

MAX_DEPTH = 230
"""The maximum nesting depth of a request body.

orjson can encode 254 levels. The remaining levels are reserved for the list, Table or watch event that wraps
an object in a response.
"""

MAX_REPORTED_DUPLICATES = 100
"""The maximum number of duplicate fields that are reported. A body could contain a hundred thousand."""

MAX_PATH = 1024
"""The maximum length of a field path in a message.

Without a limit, one very long key would be repeated in the path of every value below it.
"""

INT_MIN = -(2**63)
INT_MAX = 2**64 - 1
"""INT_MIN and INT_MAX are the smallest and largest integers that can be stored. orjson would silently turn
any others into floats.
"""


class DecodeError(ValueError):
    """The input isn't a single well-formed document. The message is suitable for returning to the client."""


@dataclass(frozen=True, slots=True)
class Decoded:
    """The result of decoding a JSON or YAML document.

    `duplicates` lists the paths of fields that occur more than once, such as `spec.limits[0].type`. For
    these, `value` contains the last occurrence. `size` is the approximate length of the value as JSON, or 0
    if it is unknown.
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
    """Returns a copy of orjson's output that takes no more memory than its length.

    orjson allocates for the worst case: at least 4 KB for any value, and 32 KB for a 1.9 KB object. `len`
    doesn't show this, so a cache of such results would exceed its size limit many times over.
    """
    return memoryview(encoded).tobytes()
