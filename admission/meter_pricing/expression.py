"""A compiled CEL expression from a Meter, and the error that is raised when an object cannot be priced."""

from dataclasses import dataclass
from typing import Any, Final

from admission.meter_pricing.keys import ObjectKey
from admission.policy.cel.datatypes import ABSENT, NO_OVERLOAD, EvaluationError, NoSuchField, NoSuchKey, OptionalValue
from admission.policy.cel.evaluation import CostLimitExceeded, Evaluate, Frame

TOO_EXPENSIVE: Final = (
    "the expression exceeded the CEL cost limit: shorten the lists in the object, or simplify the Meter"
)

_SHOWN: Final = 300
"""The maximum number of characters of an expression that an error message quotes."""


def _with_hint(error: EvaluationError) -> str:
    if isinstance(error, NoSuchField):
        return f"{error}: set the field, or change the Meter to read it as `a.?b.orValue(DEFAULT)`"
    if isinstance(error, NoSuchKey):
        return (
            f"{error}: the map has no such entry: add it, use another value, or change the Meter "
            "to read it as `a[?key].orValue(DEFAULT)`"
        )
    if error.args == (NO_OVERLOAD,):
        return (
            f"{error}: an operand has the wrong type: use quantity() for a string such as '10Gi', "
            "and `.orValue(DEFAULT)` after `.?`"
        )
    return str(error)


class Unpriceable(Exception):
    """Raised when an object's cost cannot be computed.

    The message explains why, and is meant for the object's author.

    If one of the Meter's expressions failed, `field` is its path and `expression` is its text. Otherwise both
    are empty. `read` identifies the other objects that the expressions looked up through the Meter's
    `spec.references`. A change to one of those objects may fix the problem.
    """

    def __init__(
        self, problem: str, field: str = "", expression: str = "", *, read: frozenset[ObjectKey] = frozenset()
    ) -> None:
        text = " ".join(expression.split())
        text = text if len(text) <= _SHOWN else f"{text[:_SHOWN]}..."
        super().__init__(f"{problem} (in the Meter's {field}: {text})" if field else problem)
        self.problem = problem
        self.field = field
        self.expression = expression
        self.read = read


class InnerFailure(EvaluationError):
    """Raised when a CEL expression reads a variable or reference that could not be evaluated.

    `cause` is the original error.
    """

    def __init__(self, cause: Unpriceable) -> None:
        super().__init__(cause.problem)
        self.cause = cause


@dataclass(frozen=True, slots=True)
class FieldExpression:
    """A compiled CEL expression, with its source text and the path of the Meter field that contains it."""

    field: str
    text: str
    program: Evaluate

    def evaluate(self, frame: Frame) -> Any:
        """Evaluates the expression and returns its result. Raises Unpriceable if the evaluation fails."""
        try:
            return self.program(frame)
        except InnerFailure as error:
            raise error.cause from None
        except EvaluationError as error:
            raise self.error(_with_hint(error)) from None
        except RecursionError:
            raise self.error("values or variables are nested too deeply") from None
        except CostLimitExceeded:
            raise self.error(TOO_EXPENSIVE) from None

    def error(self, problem: str) -> Unpriceable:
        return Unpriceable(problem, self.field, self.text)


def plain(value: Any) -> Any:
    """Unwraps a CEL optional, returning None if it is empty. Any other value is returned unchanged."""
    if value is ABSENT:
        return None
    return value.value if type(value) is OptionalValue else value
