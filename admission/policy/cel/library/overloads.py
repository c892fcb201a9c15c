"""Declares CEL functions, and selects the overload that matches the arguments of a call."""

from collections.abc import Callable, Sequence
from typing import Any

from admission.policy.cel.datatypes import NO_OVERLOAD, EvaluationError, type_name
from admission.policy.cel.evaluation import Frame
from apis.meta.values import valueclass


@valueclass
class Overload:
    """One signature of a CEL function, with its implementation and cost.

    * `name` starts with a dot if the function is a method.
    * `parameters` lists the exact type of each argument. `object` accepts any type.
    * `run` is the implementation. It must not modify its arguments, and may raise EvaluationError, ValueError
      or OverflowError.
    * `cost` is charged before `run` is called, in addition to the base cost of any call.
    * If `metered` is set, `run` receives the Frame as its first argument and charges further costs as it
      works.
    """

    name: str
    parameters: tuple[type, ...]
    run: Callable[..., Any]
    cost: int | Callable[..., int] = 0
    metered: bool = False


class Function:
    """A CEL function, which consists of all overloads with the same name and number of parameters."""

    def __init__(self, overloads: Sequence[Overload]) -> None:
        self._overloads = overloads
        self._by_types = {overload.parameters: overload for overload in overloads}

    def call(self, frame: Frame, types: tuple[type, ...], values: Sequence[Any]) -> Any:
        overload = self._by_types.get(types) or self._find(frame, types, values)
        if cost := overload.cost:
            frame.charge(cost if isinstance(cost, int) else cost(*values))
        try:
            return overload.run(frame, *values) if overload.metered else overload.run(*values)
        except (ValueError, OverflowError) as error:
            frame.charge(20)
            raise EvaluationError(f"{error!s:.320}") from None

    def _find(self, frame: Frame, types: tuple[type, ...], values: Sequence[Any]) -> Overload:
        for overload in self._overloads:
            pairs = zip(overload.parameters, types, strict=True)
            if all(wanted in (given, object) for wanted, given in pairs):
                self._by_types[types] = overload
                return overload
        frame.charge(10 + 8 * len(self._overloads))
        name = self._overloads[0].name.lstrip(".")
        if name.endswith("_"):  # cel-go omits operator names from this error.
            raise EvaluationError(NO_OVERLOAD)
        raise EvaluationError(f"{NO_OVERLOAD}: {name}({', '.join(map(type_name, values))})")


def succeeds(parse: Callable[..., object]) -> Callable[..., bool]:
    """Turns a parser such as `url` into a predicate such as `isURL`."""

    def test(*arguments: object) -> bool:
        try:
            parse(*arguments)
        except ValueError:
            return False
        return True

    return test
