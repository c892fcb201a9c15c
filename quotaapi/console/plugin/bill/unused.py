"""Ranks quotas by how much of their limit they leave unused, for `kubectl quota report --unused`."""

from collections.abc import Sequence

from apis.garden.v1beta1.common.metric_names import counts_as
from apis.garden.v1beta1.common.metric_nouns import metric_noun
from quotaapi.console.client.calls import ConsoleError
from quotaapi.console.model.bill_values import Bill
from quotaapi.console.plugin.bill.report import amount_text
from quotaapi.console.plugin.output.view import Row, note
from quotaapi.console.plugin.session import Session
from quotaapi.console.readers.unused_quota import read_unused
from quotaapi.console.text.names import metric_named


async def unused_rows(session: Session, bills: Sequence[Bill], word: str) -> list[Row]:
    """Returns a row for each quota that limits the metric `word`. Raises ConsoleError if there is none."""
    wanted = metric_named(word)
    parts = [await read_unused(session, bill, wanted) for bill in bills]
    found = [part for part in parts if part and part.quotas and counts_as(part.metric, wanted)]
    if not found:
        raise ConsoleError(
            f"No quota that limits {word} was found for this period. "
            "A new quota appears on the day after its creation. "
            "Choose all quotas with -A, or one and its children with --quota NAMESPACE/NAME."
        )
    metric = found[0].metric
    unit = found[0].unit
    if others := [name for name in found[0].metrics if name != metric and counts_as(name, wanted)]:
        note(f"This shows {metric}. There are also limits for {', '.join(others)}.")
    quotas = {name: use for part in found if part.metric == metric for name, use in part.quotas.items()}
    return [
        {
            "Quota": name,
            f"Average {metric_noun(metric)} {unit.name}".rstrip(): amount_text(use.average, unit),
            "Limit": amount_text(use.limit, unit),
            "Unused": amount_text(use.unused, unit),
        }
        for name, use in sorted(quotas.items(), key=lambda item: -item[1].unused)
    ]
