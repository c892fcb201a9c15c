"""The state of an evaluation, and the limit on its cost.

One unit of cost is roughly the time that it takes to select one field. We count work instead of timing it, so
that a request gets the same answer from every replica under any load. One unit also covers at most about 50
bytes of newly created values, so the cost limit bounds memory usage as well.
"""

from collections.abc import Callable, Mapping, Sized
from typing import Any, Final

CAUGHT_ERROR: Final = 20
"""The cost of catching an error, which `||`, `&&`, `all` and `exists` can do."""


class CostLimitExceeded(Exception):
    """Raised when an expression exceeds its cost limit.

    This is deliberately not an EvaluationError, because an expression like `error || true` must not be able
    to ignore it.
    """


class Frame:
    """The state of one evaluation of an expression, including its variables and its remaining cost budget."""

    __slots__ = ("bound", "inputs", "left", "patterns")

    def __init__(self, inputs: Mapping[str, Any], cost_limit: int) -> None:
        self.inputs = inputs  # The values of the declared names.
        self.bound: dict[object, Any] = {}  # Macro variables' values, keyed by declaration.
        self.patterns: dict[str, object] = {}  # Regular expressions already charged for.
        self.left = cost_limit

    def charge(self, units: int) -> None:
        self.left -= units
        if self.left < 0:
            raise CostLimitExceeded


Evaluate = Callable[[Frame], Any]
"""A compiled expression. Calling it may raise EvaluationError or CostLimitExceeded."""

Declarations = Mapping[str, Evaluate]
"""Maps each name that an expression may use to a function that returns its value. Names may contain dots."""


def copying(*values: object) -> int:
    """Returns the cost of copying the strings and bytes among `values`. A character takes up to four bytes."""
    return 6 + sum([len(value) for value in values if isinstance(value, (str, bytes))]) // 8


def searching(text: Sized, part: Sized, *_: object) -> int:
    """Returns the cost of searching for `part` by trying it at each position in `text`."""
    return 8 + len(text) * (8 + len(part)) // 256


def parsing(text: Sized, *_: object) -> int:
    """Returns the cost of parsing a string in Python."""
    return 60 + 3 * len(text)


def iterating(items: Sized, *_: object) -> int:
    """Returns the cost of iterating over `items` once in Python."""
    return 8 + len(items)
