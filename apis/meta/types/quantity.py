"""Resource quantities, represented exactly as an integer number of *nanos* (billionths of a unit).

As in apimachinery, a fraction of a nano is rounded away from zero. Unlike in apimachinery, large values don't
overflow and aren't capped at 8Ei. The parser does limit a quantity's length and exponent, but only so that
absurd input stays cheap to process. Real amounts never come near these limits.

Arithmetic is done on the integers. A parsed quantity remembers the format in which it was written.
"""

import re
from dataclasses import dataclass
from functools import lru_cache
from math import isfinite
from typing import Final, Literal, Self

from apis.meta.types.units import NanoHours, Nanos

Format = Literal["DecimalSI", "BinarySI", "DecimalExponent"]

NANOS: Final = Nanos(10**9)
"""The number of nanos in one whole unit. Quantities are represented as integer numbers of nanos."""

MAX_LENGTH: Final = 256
MAX_EXPONENT: Final = 300

_DECIMAL_SUFFIXES = ("n", "u", "m", "", "k", "M", "G", "T", "P", "E")
_BINARY_SUFFIXES = ("", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei")

_UNITS: dict[str, tuple[int, Format]] = {
    **{suffix: (1000**power, "DecimalSI") for power, suffix in enumerate(_DECIMAL_SUFFIXES)},
    **{suffix: (NANOS * 1024**power, "BinarySI") for power, suffix in enumerate(_BINARY_SUFFIXES) if power},
}

_QUANTITY = re.compile(r"([+-]?)([0-9]*+)(\.?)([0-9]*+)([eEinumkKMGTP]*[+-]?[0-9]*)")
_EXPONENT = re.compile(r"[eE]([+-]?[0-9]+)")

_BAD_FORMAT = "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
_BAD_SUFFIX = "unable to parse quantity's suffix"


@dataclass(frozen=True, slots=True)
class Quantity:
    """A resource quantity: an amount in billionths (`nanos`), and the format that determines its suffix."""

    nanos: int
    format: Format = "DecimalSI"

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parses a quantity. Raises ValueError with the same message as apimachinery."""
        return cls(*_parse(text))

    def __str__(self) -> str:
        return text_of(self.nanos, self.format)


@lru_cache(maxsize=8192)
def _parse(text: str) -> tuple[int, Format]:
    if len(text) > MAX_LENGTH:
        raise ValueError(f"quantities must be no more than {MAX_LENGTH} characters")
    match = _QUANTITY.fullmatch(text)
    if match is None or not text:
        raise ValueError(_BAD_FORMAT)
    sign, whole, point, fraction, suffix = match.groups()
    if suffix and not (whole or point):
        raise ValueError(_BAD_SUFFIX)
    multiplier, form = _UNITS.get(suffix) or (0, "DecimalExponent")
    divisor: int = 10 ** len(fraction)
    if not multiplier:
        exponent = _exponent(suffix) + 9
        multiplier = 10 ** max(exponent, 0)
        divisor *= 10 ** max(-exponent, 0)
    magnitude = int(f"{whole}{fraction}" or "0") * multiplier
    if divisor > 1:
        magnitude = -(-magnitude // divisor)
    return (-magnitude if sign == "-" else magnitude), form


def _exponent(suffix: str) -> int:
    match = _EXPONENT.fullmatch(suffix)
    if match is None:
        raise ValueError(_BAD_SUFFIX)
    exponent = int(match[1])
    if abs(exponent) > MAX_EXPONENT:
        raise ValueError(f"a quantity's exponent must be between ±{MAX_EXPONENT}")
    return exponent


@lru_cache(maxsize=1024)
def nanos_of(text: str) -> Nanos:
    """Parses a quantity, and returns its value in nanos (billionths of a unit). Raises ValueError."""
    return Nanos(_parse(text)[0])


def nano_hours_of(text: str) -> NanoHours:
    """Parses a quantity that is multiplied by hours, such as a budget or a Correction. Raises ValueError."""
    return NanoHours(nanos_of(text))


@lru_cache(maxsize=4096)  # the same totals are formatted again and again
def text_of(nanos: int, form: Format) -> str:
    """Formats an amount in nanos as a canonical quantity.

    It uses the largest suffix that keeps the number whole.

    The BinarySI format falls back to decimal suffixes for fractions and for amounts below 1024.
    """
    if form == "BinarySI" and not -1024 * NANOS < nanos < 1024 * NANOS and nanos % NANOS == 0:
        return _scaled(nanos // NANOS, 1024, _BINARY_SUFFIXES)
    if form == "DecimalExponent":
        return _exponential(nanos)
    return _scaled(nanos, 1000, _DECIMAL_SUFFIXES) if nanos else "0"


def _scaled(number: int, base: int, suffixes: tuple[str, ...]) -> str:
    step = 0
    last = len(suffixes) - 1
    while step < last and number % base == 0:
        number //= base
        step += 1
    return f"{number}{suffixes[step]}"


def _exponential(nanos: int) -> str:
    if nanos == 0:
        return "0"
    exponent = -9
    while nanos % 1000 == 0:
        nanos //= 1000
        exponent += 3
    return f"{nanos}e{exponent}" if exponent else str(nanos)


def canonical_quantity(text: str) -> str:
    """Returns the canonical form of a quantity. Its format (decimal, binary or exponent) is kept. Raises ValueError."""
    return text_of(*_parse(text))


def coerce(value: object) -> str | None:
    """Returns a JSON string or number as text, for the quantity parser. Returns None for other types.

    It doesn't check that the text is a valid quantity.
    """
    if isinstance(value, str):
        return value
    if isinstance(value, bool):
        return None
    if isinstance(value, int):
        return str(value)
    if isinstance(value, float) and isfinite(value):
        return repr(value)
    return None
