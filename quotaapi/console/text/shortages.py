"""Describes an exceeded limit or budget, as a sentence or as a row of a table."""

from collections.abc import Mapping

from apis.garden.v1beta1.common.amounts import in_one_unit, money_text
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.quotas.refusal_causes import ExceededLimit, OmittedResource, Shortage, refusal_message
from apis.meta.types.quantity import Quantity, nanos_of, text_of
from quotaapi.console.text.names import metric_word


def shortage_text(shortage: Shortage, prefix: str = "") -> str:
    """Returns a sentence about a limit or budget. `prefix` is put in front of the quota's name."""
    if isinstance(shortage, OmittedResource):
        return refusal_message([shortage])
    quota = prefix + str(shortage.quota)
    if not isinstance(shortage, ExceededLimit):
        return f"{quota}: {shortage}"
    nanos = {"requested": shortage.requested, "used": shortage.used, "hard": shortage.limited}
    amounts = {name: text_of(amount, shortage.format) for name, amount in nanos.items()}
    row = metric_row(shortage.name, amounts, shortage.currency)
    if not shortage.requested:
        return f"{row['Metric']}: it replaces pods, and {quota} is over its limit, at {row['Used']} of {row['Limit']}."
    if shortage.used > shortage.limited:
        overrun = text_of(shortage.used - shortage.limited, shortage.format)
        over = metric_row(shortage.name, amounts | {"used": overrun}, shortage.currency)["Used"]
        state = f"is already {over} over its limit, at {row['Used']} of {row['Limit']}"
        return f"{row['Metric']}: it needs {row['Needs']}, and {quota} {state}."
    return f"{row['Metric']}: it needs {row['Needs']}, and {quota} has {row['Left']} of {row['Limit']} left."


def metric_row(metric: str, amounts: Mapping[str, str], currency: str = "") -> dict[str, str]:
    """Formats the quantities `requested`, `used` and `hard` of one metric in the same unit."""
    limit = Quantity.parse(amounts["hard"])
    used = nanos_of(amounts["used"])
    nanos = nanos_of(amounts["requested"]), used, max(0, limit.nanos - used)
    texts = in_one_unit(metric, limit, *nanos)
    if metric == COST:
        texts = [money_text(amount, currency, per_hour=True) for amount in (limit.nanos, *nanos)]
    cells = {"Needs": texts[1], "Used": texts[2], "Limit": texts[0], "Left": texts[3]}
    return {"Metric": metric_word(metric), **cells}
