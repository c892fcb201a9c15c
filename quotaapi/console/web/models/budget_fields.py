"""Converts between the budget of a quota and its fields in the form."""

from collections.abc import Iterable, Mapping
from typing import Final

from apis.garden.v1beta1.common.metric_names import COST, canonical_name, format_of
from apis.garden.v1beta1.quotas.budget import WhenSpent, budget_metrics
from apis.garden.v1beta1.quotas.period import Period
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object, ReadOnlyObject
from quotaapi.console.client.calls import ConsoleError

_AMOUNTS: Final = "spec.budget.metrics["
_SETTINGS: Final = {"period": Period.MONTH, "whenSpent": WhenSpent.DENY, "gracePeriod": ""}
"""The settings of a budget, with the values that the form shows if there is no budget."""
DEFAULT_BUDGET_FIELDS: Final = {f"spec.budget.{name}": str(value) for name, value in _SETTINGS.items()}
WHEN_SPENT_LABELS: Final[Mapping[str, str]] = {
    WhenSpent.DENY: "Let workloads keep running",
    WhenSpent.EVICT: "Evict running pods",
    WhenSpent.EXPIRE: "Delete clusters",
}
OTHER_BUDGET: Final = ("spec.budget.other.metric", "spec.budget.other.amount")
"""The two form fields in which the user can enter any other metric and its budget."""


def budget_form(spec: ReadOnlyObject) -> dict[str, str]:
    """Returns the form field values that represent the budget in a quota's spec."""
    amounts = {f"{_AMOUNTS}{name}]": amount for name, amount in budget_metrics(spec).items()}
    return amounts | {f"spec.budget.{name}": text_at(spec, "budget", name) for name in _SETTINGS}


def with_budget(spec: Object, form: Mapping[str, str]) -> Object:
    """Applies the form's budget fields to a quota's spec, and returns the new spec.

    If a field is empty, its amount or setting is removed from the budget. If the form has no field for an
    amount or a setting, that value is kept.

    Raises ConsoleError for invalid input, which includes a new setting without any amount.
    """
    amounts = dict(budget_metrics(spec))
    amounts |= {key[len(_AMOUNTS) : -1]: form[key] for key in form if key.startswith(_AMOUNTS)}
    name, amount = (form.get(field, "") for field in OTHER_BUDGET)
    if bool(name) != bool(amount):
        empty = OTHER_BUDGET[bool(name)]
        raise ConsoleError.at(empty, "Enter both a metric and its budget, or neither")
    if amounts.get(name):
        raise ConsoleError.at(OTHER_BUDGET[0], f"{name} already has a budget")
    amounts = {metric: text for metric, text in (amounts | {name: amount}).items() if text}
    posted = {name: form[field] for name in _SETTINGS if (field := f"spec.budget.{name}") in form}
    if not amounts and any(
        value not in ("", _SETTINGS[name], text_at(spec, "budget", name)) for name, value in posted.items()
    ):
        raise ConsoleError.at(f"{_AMOUNTS}{COST}]", "Enter an amount for at least one budget, or reset its settings")
    settings = {name: value for name, value in {**dict_at(spec, "budget"), **posted}.items() if value}
    budget = settings | {"metrics": amounts}
    rest = {name: value for name, value in spec.items() if name != "budget"}
    return rest | {"budget": budget} if amounts else rest


def budget_hints(spec: ReadOnlyObject, filled: Iterable[str] = (), *, selects: bool) -> dict[str, str]:
    """Returns the metrics that get a budget field in the form, each with a hint about its unit.

    These are the commonly used metrics, and any others that the budget contains or that are `filled` in.
    """
    usual = ("requests.nvidia.com/gpu",) if selects else ("gpu", "cpu")
    names = {canonical_name(name): name for name in (COST, *usual, *filled, *budget_metrics(spec))}
    return {name: _hint(metric, selects=selects) for metric, name in names.items()}


def _hint(metric: str, *, selects: bool) -> str:
    if metric == COST:
        return "Uses the prices of the Meters." if selects else "Uses the prices in each Shoot's CloudProfile."
    if format_of(metric) == "BinarySI":
        return "Size times hours. For example, 10Gi for a day is 240Gi."
    return "In hours: using 10 for one day spends 240."
