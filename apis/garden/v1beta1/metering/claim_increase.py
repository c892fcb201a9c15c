"""Annotations that tell the server that a claim has new usage, and how to treat it.

A claim is named after its object. When a StatefulSet replaces the pod `web-0`, the new pod can therefore find
the previous pod's claim still in place, with the same amounts. That is correct for limits, because the two
pods never exist at the same time. But a spent budget still has to refuse the new pod.

So the meter lists the new pod's metrics in an annotation on the claim. The value starts with an ID that is
unique to the API request, so that it differs from the previous value:

    quota.garden.sapcloud.io/increase: 5f0c9a41d2e7:cost,pods,requests.cpu

The meter does the same when a paused object resumes, and when a new pod uses the devices of an existing ResourceClaim.

If a request sets or changes the annotation, the server checks the budgets for these metrics. It refuses the request if
one of them is spent.

If the new usage keeps a service running, the meter also sets a second annotation to the request's ID:

    quota.garden.sapcloud.io/for-service: 5f0c9a41d2e7

Budgets with `whenSpent: Deny` then only warn. This too applies only to the request that sets or changes the annotation,
because the next pod that uses the claim may have nothing to do with that service.

A third annotation works in the same way. It says that the meter will try again if this request is refused, so the
server doesn't record the refusal:

    quota.garden.sapcloud.io/provisional: 5f0c9a41d2e7
"""

from collections.abc import Iterable
from typing import Final

from apis.group import GROUP
from apis.meta.unstructured import text_at
from apis.meta.values import Object

INCREASE: Final = f"quota.{GROUP}/increase"
FOR_SERVICE: Final = f"quota.{GROUP}/for-service"
PROVISIONAL: Final = f"quota.{GROUP}/provisional"


def increase_annotation(write_id: str, metrics: Iterable[str]) -> str:
    """Returns the value of the `INCREASE` annotation that declares new usage of these canonical metrics."""
    return f"{write_id}:{','.join(sorted(metrics))}"


def increased_metrics(claim: Object, old: Object | None) -> set[str]:
    """Returns the metrics in a claim's `INCREASE` annotation.

    The result is empty if the annotation is the same as in `old`.
    """
    text = _new_value(INCREASE, claim, old)
    return set(text.partition(":")[2].split(",")) if text else set()


def is_for_service(claim: Object, old: Object | None) -> bool:
    """Reports whether a meter has declared that this write to a claim keeps a service running."""
    return _is_marked(FOR_SERVICE, claim, old)


def is_provisional(claim: Object, old: Object | None) -> bool:
    """Reports whether a meter has declared that it will repeat this write to a claim if it is refused."""
    return _is_marked(PROVISIONAL, claim, old)


def _is_marked(annotation: str, claim: Object, old: Object | None) -> bool:
    # The annotation is ignored on a claim without a cluster, because it takes no meter to write such a claim.
    return bool(_new_value(annotation, claim, old) and text_at(claim, "spec", "objectRef", "cluster"))


def _new_value(annotation: str, claim: Object, old: Object | None) -> str:
    text = text_at(claim, "metadata", "annotations", annotation)
    return "" if text == text_at(old, "metadata", "annotations", annotation) else text
