"""An annotation with which a meter declares new usage in a claim, even if the claim's charge stays the same.

A claim is named after its object. When a StatefulSet replaces the pod `web-0`, the claim may still be charged
for the previous pod. The new pod then doesn't increase the charge. That is correct for limits, because the
two pods never exist at the same time. But a spent budget still has to refuse the new pod. The meter therefore
lists the new pod's metrics in an annotation. The annotation's value starts with an ID that is unique to the
request:

    quota.garden.sapcloud.io/increase: 5f0c9a41d2e7:cost,pods,requests.cpu

If an update changes the annotation, the budgets for these metrics are checked. The update is refused if one
of them is spent.
"""

from collections.abc import Iterable
from typing import Final

from apis.group import GROUP
from apis.meta.unstructured import text_at
from apis.meta.values import Object

INCREASE: Final = f"quota.{GROUP}/increase"


def increase_annotation(write_id: str, metrics: Iterable[str]) -> str:
    """Returns the value of the `INCREASE` annotation that declares new usage of these canonical metrics."""
    return f"{write_id}:{','.join(sorted(metrics))}"


def increased_metrics(claim: Object, old: Object | None) -> set[str]:
    """Returns the metrics in a claim's `INCREASE` annotation. The result is empty if the annotation is the
    same as in `old`.
    """
    text = text_at(claim, "metadata", "annotations", INCREASE)
    if not text or text == text_at(old, "metadata", "annotations", INCREASE):
        return set()
    return set(text.partition(":")[2].split(","))
