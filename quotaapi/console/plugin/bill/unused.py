"""Ranks quotas by how much of their limit they leave unused, for `kubectl quota report --unused`."""

from collections.abc import Sequence
from typing import Final

from apis.garden.v1beta1.common.metric_names import MACHINE_METRICS, counts_as
from apis.garden.v1beta1.common.metric_nouns import metric_noun
from quotaapi.console.client.calls import ConsoleError
from quotaapi.console.exports.bill_export import exported_name
from quotaapi.console.model.bill_values import Bill
from quotaapi.console.plugin.bill.report import amount_text
from quotaapi.console.plugin.output.view import Row, note
from quotaapi.console.plugin.session import Session
from quotaapi.console.readers.unused_quota import read_unused
from quotaapi.console.text.names import metric_named

_OF_MACHINES: Final = "machine-"
"""The prefix that chooses the machines of Shoots, as in `machine-cpu`. A plain `cpu` prefers the requests of pods."""


async def unused_rows(session: Session, bills: Sequence[Bill], word: str, *, for_export: bool) -> list[Row]:
    """Returns a row for each quota that limits the metric `word`. Raises ConsoleError if there is none."""
    wanted = metric_named(word.removeprefix(_OF_MACHINES))
    only_machines = word.startswith(_OF_MACHINES)
    parts = [await read_unused(session, bill, wanted, pods_first=not only_machines) for bill in bills]
    found = [part for part in parts if part and part.quotas and counts_as(part.metric, wanted)]
    if only_machines:
        found = [part for part in found if part.metric == wanted]
    if not found:
        or_all = ", or all quotas with -A" if await session.may_list_all("bills") else ""
        raise ConsoleError(
            f"No quota with a limit above zero for {word} was found for this period. "
            "A new quota appears on the day after its creation. "
            f"Choose a quota and its children with --quota NAMESPACE/NAME{or_all}."
        )
    first = min(found, key=lambda part: part.metric in MACHINE_METRICS)
    metric = first.metric
    unit = first.unit
    similar = sorted({name for part in found for name in part.metrics if counts_as(name, wanted)})
    if others := [_argument(name) for name in similar if name != metric]:
        note(f"This shows {_argument(metric)}. There are also limits for {', '.join(others)}.")
    quotas = {name: use for part in found if part.metric == metric for name, use in part.quotas.items()}
    if any(use.unused_by_children for use in quotas.values()):
        note("A parent's unused quota leaves out what its children already show as unused.")
    noun = exported_name(metric) if for_export else metric_noun(metric, similar)
    return [
        {
            "Quota": name,
            f"Average {noun} {unit.name}".rstrip(): amount_text(use.average, unit),
            "Limit": amount_text(use.limit, unit),
            "Unused": amount_text(use.unused, unit),
        }
        for name, use in sorted(quotas.items(), key=lambda item: -item[1].unused)
    ]


def _argument(metric: str) -> str:
    """Returns the value of `--unused` that chooses exactly this metric."""
    return _OF_MACHINES + metric if metric in MACHINE_METRICS else metric
