"""The CEL macros that bind variables, such as `all`, `exists`, `map`, `filter` and `optMap`.

The function that implements a macro receives an iterator called `steps`. For `items.all(x, x > 0)`, each step
binds `x` to the next item and yields that item. The function then evaluates `x > 0`. If the macro has two
variables, a step binds both, and yields the value of the first.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

from admission.policy.cel.datatypes import (
    ABSENT,
    NO_OVERLOAD,
    EvaluationError,
    OptionalValue,
    boolean,
    map_key,
    optional,
    type_name,
)
from admission.policy.cel.evaluation import CAUGHT_ERROR, Evaluate, Frame
from admission.policy.cel.library.list_functions import sorted_by


def _each_element(frame: Frame, target: Any, variables: Sequence[object]) -> Iterator[Any]:
    """Iterates over a list or map, binding the macro's variables to each element in turn.

    A single variable is bound to the list item or the map key. Two variables are bound to the index and item,
    or to the key and value.
    """
    if type(target) not in (list, dict):
        raise EvaluationError(f"got '{type_name(target)}', expected iterable type")
    bound = frame.bound
    first = variables[0]
    last = variables[-1]
    pairs = target.items() if type(target) is dict else enumerate(target)
    for key, value in pairs:
        frame.charge(3)
        bound[last] = value
        if first is not last or type(target) is dict:
            bound[first] = key
        yield bound[first]


def _if_present(frame: Frame, target: Any, variables: Sequence[object]) -> Iterator[Any]:
    return _each_element(frame, [] if optional(target) is ABSENT else [target.value], variables)


def decide(decisive: bool, frame: Frame, tests: Iterator[Evaluate]) -> bool:
    """Evaluates `||` if `decisive` is True, or `&&` if it is False.

    If any test evaluates to `decisive`, that is the result, and errors in the other tests are ignored.
    """
    problem = None
    for test in tests:
        try:
            if boolean(test(frame)) is decisive:
                return decisive
        except EvaluationError as error:
            frame.charge(CAUGHT_ERROR)
            problem = problem or str(error)
    if problem is not None:
        raise EvaluationError(problem)
    return not decisive


def _quantify(decisive: bool, frame: Frame, steps: Iterator[Any], test: Evaluate) -> bool:
    return decide(decisive, frame, (test for _ in steps))


def _exists_one(frame: Frame, steps: Iterator[Any], test: Evaluate) -> bool:
    return len(_filter(frame, steps, test)) == 1


def _filter(frame: Frame, steps: Iterator[Any], test: Evaluate) -> list[Any]:
    return [element for element in steps if boolean(test(frame))]


def _to_list(frame: Frame, steps: Iterator[Any], transform: Evaluate) -> list[Any]:
    return [transform(frame) for _ in steps]


def _to_map(frame: Frame, steps: Iterator[Any], transform: Evaluate) -> dict[Any, Any]:
    return {key: transform(frame) for key in steps}


def _merge_entries(frame: Frame, steps: Iterator[Any], transform: Evaluate) -> dict[Any, Any]:
    merged = {}
    for entries in _to_list(frame, steps, transform):
        if type(entries) is not dict:
            raise EvaluationError(NO_OVERLOAD)
        frame.charge(3 * len(entries))
        for key, value in entries.items():
            if map_key(frame, key) in merged:
                raise EvaluationError(f"insert failed: key {key!s:.320} already exists")
            merged[key] = value
    return merged


def _sort_by(frame: Frame, steps: Iterator[Any], key: Evaluate) -> list[Any]:
    pairs = [(item, key(frame)) for item in steps]
    return sorted_by(frame, [pair[0] for pair in pairs], [pair[1] for pair in pairs])


def _opt_map(frame: Frame, steps: Iterator[Any], transform: Evaluate) -> OptionalValue:
    return next((OptionalValue(transform(frame)) for _ in steps), ABSENT)


def _opt_flat_map(frame: Frame, steps: Iterator[Any], transform: Evaluate) -> Any:
    return next((transform(frame) for _ in steps), ABSENT)


def _filtered(macro: Callable[..., Any]) -> Callable[..., Any]:
    return lambda frame, steps, test, transform: macro(
        frame, (element for element in steps if boolean(test(frame))), transform
    )


MACROS: Final[Mapping[tuple[str, int], tuple[int, Callable[..., Any], Callable[..., Any]]]] = {
    (".all", 2): (1, _each_element, partial(_quantify, False)),
    (".all", 3): (2, _each_element, partial(_quantify, False)),
    (".exists", 2): (1, _each_element, partial(_quantify, True)),
    (".exists", 3): (2, _each_element, partial(_quantify, True)),
    (".exists_one", 2): (1, _each_element, _exists_one),
    (".exists_one", 3): (2, _each_element, _exists_one),
    (".existsOne", 3): (2, _each_element, _exists_one),
    (".filter", 2): (1, _each_element, _filter),
    (".map", 2): (1, _each_element, _to_list),
    (".map", 3): (1, _each_element, _filtered(_to_list)),
    (".transformList", 3): (2, _each_element, _to_list),
    (".transformList", 4): (2, _each_element, _filtered(_to_list)),
    (".transformMap", 3): (2, _each_element, _to_map),
    (".transformMap", 4): (2, _each_element, _filtered(_to_map)),
    (".transformMapEntry", 3): (2, _each_element, _merge_entries),
    (".transformMapEntry", 4): (2, _each_element, _filtered(_merge_entries)),
    (".sortBy", 2): (1, _each_element, _sort_by),
    (".optMap", 2): (1, _if_present, _opt_map),
    (".optFlatMap", 2): (1, _if_present, _opt_flat_map),
}
"""The supported macros, keyed by name and number of arguments.

Each value contains the number of variables that the macro binds, the function that creates its `steps`
iterator, and its implementation.
"""
