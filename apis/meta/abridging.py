"""Shortens the lists and long texts in messages, and shows that something was left out."""

from collections.abc import Sequence
from typing import Final

_MAX_CHARACTERS: Final = 16_384
"""The longest text that `shortened` leaves alone. It has room for a few values that were already cut off."""
_KEPT_CHARACTERS: Final = 2048
"""How much `shortened` keeps at each end of a text."""


def shortened(text: str) -> str:
    """Leaves out the middle of a very long text, such as one that quotes a key as long as the request body."""
    return text if len(text) <= _MAX_CHARACTERS else f"{text[:_KEPT_CHARACTERS]}...{text[-_KEPT_CHARACTERS:]}"


def abridged(texts: Sequence[str], most: int, *, total: int = 0) -> list[str]:
    """Returns up to `most` texts, followed by `and N more` if there are others.

    Pass the `total` number if `texts` is already incomplete.
    """
    shown = list(texts[:most])
    left_out = max(total, len(texts)) - len(shown)
    return [*shown, f"and {left_out} more"] if left_out else shown


def some_of(names: Sequence[str], most: int, *, total: int = 0) -> str:
    """Like `abridged`, but returns a phrase such as `a, b and 3 more`."""
    shown = names[:most]
    ending = abridged(names, most, total=total)[len(shown) :]
    return " ".join((", ".join(shown), *ending))
