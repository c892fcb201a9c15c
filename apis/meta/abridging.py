"""Shortens the lists in messages, and says how much was left out."""

from collections.abc import Sequence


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
