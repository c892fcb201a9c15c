"""The CEL dialect for Meters. It extends the CEL that admission policies use.

The additions are quantity arithmetic, `podResources` and `fail`.

A Kubernetes admission policy rejects all of these. So an expression that works in a policy has the same
meaning in a Meter.

A policy compares, but a Meter computes. In Kubernetes' CEL, a quantity can't be multiplied, `replicas * 0.5` has no
overload, and `quantity(2)` is an error although a field may hold `2` or `"2"`. The way around, through
`asApproximateFloat`, is long and loses bytes. Policies don't get the additions, since they must also run in
kube-apiserver.
"""

import operator
from collections.abc import Callable, Iterator
from fractions import Fraction
from math import inf, isfinite
from typing import Any, Final, NoReturn

from admission.meter_pricing.pod_resources import LARGEST, pod_resources, saturating_nanos, with_default_requests
from admission.policy.cel.compiler import FUNCTIONS, OVERLOADS, Dialect, functions_of
from admission.policy.cel.datatypes import NUMBERS, EvaluationError, type_name
from admission.policy.cel.evaluation import Frame
from admission.policy.cel.library.overloads import Overload
from admission.policy.cel.library.quantity_semver_functions import QuantityValue
from apis.kubernetes.pods import containers_of
from apis.meta.types.quantity import NANOS

_CEILING: Final = 2**2048
"""Results of arithmetic on quantities are capped at this value, so that repeated multiplication stays cheap."""

_NEEDS_POD_SPEC: Final = "podResources() needs the spec of a pod"


def nanos_of_amount(amount: Any) -> int:
    """Converts a number, a quantity or a quantity string to nanos (10^-9). Raises ValueError for anything else."""
    if type(amount) is QuantityValue:
        return int(amount)
    if type(amount) is float:
        if amount == inf:
            return LARGEST
        if not isfinite(amount):
            raise ValueError(f"{amount} is not an amount")
        # Round to the nearest nano, so that 0.1 * 3.0 is 300m.
        return round(Fraction(amount) * NANOS)
    if type(amount) in NUMBERS:
        return int(amount) * NANOS
    if type(amount) is not str:
        raise ValueError(f"an amount must be a number or a quantity, not {type_name(amount)}")
    try:
        return saturating_nanos(amount)
    except ValueError:
        raise ValueError(f"{amount!r:.80} is not a quantity such as 2, 500m or 10Gi") from None


def product(left: int, right: int) -> int:
    """Multiplies two amounts that are given in nanos (10^-9), and rounds the result up to whole nanos."""
    return -(-left * right // NANOS)


def _quotient(left: int, right: int) -> int:
    if not right:
        raise ValueError("division by zero")
    return -(-left * NANOS // right)


def _quantity(amount: Any) -> QuantityValue:
    return QuantityValue(nanos_of_amount(amount))


def _operator(name: str, compute: Callable[[int, int], int]) -> Iterator[Overload]:
    """Yields the overloads that let an operator combine a quantity with any other amount, in either order."""

    def run(left: Any, right: Any) -> bool | QuantityValue:
        result = compute(nanos_of_amount(left), nanos_of_amount(right))
        if isinstance(result, bool):
            return result
        return QuantityValue(max(-_CEILING, min(result, _CEILING)))

    yield Overload(name, (QuantityValue, object), run, 60)
    yield Overload(name, (object, QuantityValue), run, 60)


def _mixed(name: str, compute: Callable[[float, float], float]) -> Iterator[Overload]:
    """Yields the overloads that let an operator combine an int with a double.

    Standard CEL doesn't allow this. Meters need it because JSON doesn't distinguish 2 from 2.0.
    """
    yield Overload(name, (int, float), compute)
    yield Overload(name, (float, int), compute)


def _of_list(name: str, compute: Callable[[list[int]], int]) -> Overload:
    """Extends a list method such as `sum` to lists that contain a quantity."""

    def run(frame: Frame, items: list[Any]) -> Any:
        frame.charge(len(items))
        if QuantityValue not in map(type, items):
            return FUNCTIONS[name, 1].call(frame, (list,), (items,))
        frame.charge(60 * len(items))
        return QuantityValue(compute([nanos_of_amount(item) for item in items]))

    return Overload(name, (list,), run, metered=True)


def _pod_resources(frame: Frame, spec: dict[str, Any]) -> dict[str, QuantityValue]:
    # `containers` may be missing, because operators fill in templates later. But if the Meter passes the
    # parent of a pod spec by mistake, the object must not be free.
    if "spec" in spec or "template" in spec:
        raise ValueError(f"{_NEEDS_POD_SPEC}, such as object.spec.template.spec")
    try:
        for owner in (spec, *containers_of(spec)):
            frame.charge(100 + 60 * sum(map(len, (owner.get("resources") or {}).values())))
        frame.charge(len(spec) + 60 * len(spec.get("overhead") or ()))
        usage = pod_resources(with_default_requests(spec), {})
    except AttributeError, KeyError, TypeError:
        # The schema of a custom resource may allow anything here.
        raise ValueError(f"{_NEEDS_POD_SPEC}, in which `containers` is a list of objects") from None
    return {metric: QuantityValue(nanos) for metric, nanos in usage.items()}


def _fail(message: str) -> NoReturn:
    raise EvaluationError(f"{message:.500}")


_ADDITIONS: Final = (
    *(Overload("quantity", (kind,), _quantity, 30) for kind in (*NUMBERS, str, QuantityValue)),
    *_operator("_+_", operator.add),
    *_operator("_-_", operator.sub),
    *_operator("_*_", product),
    *_operator("_/_", _quotient),
    *_operator("_<_", operator.lt),
    *_operator("_<=_", operator.le),
    *_operator("_>_", operator.gt),
    *_operator("_>=_", operator.ge),
    *_mixed("_+_", operator.add),
    *_mixed("_-_", operator.sub),
    *_mixed("_*_", operator.mul),
    *_mixed("_/_", lambda left, right: left / right if right else _fail("division by zero")),
    _of_list(".sum", sum),
    _of_list(".min", min),
    _of_list(".max", max),
    Overload("podResources", (dict,), _pod_resources, metered=True),
    Overload("fail", (str,), _fail),
)

DIALECT: Final = Dialect(functions_of(*OVERLOADS, *_ADDITIONS), full_paths=True)
