"""Asks the server the questions of "Would it fit?", and reads what is needed to show its answer."""

from collections.abc import Iterable, Sequence

from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.gardener.secretbindings import quotas_of
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.meta.unstructured import is_terminating
from apis.meta.values import Object
from quotaapi.console.client.calls import path_of
from quotaapi.console.model.review import Answer
from quotaapi.console.readers import quota_reader
from quotaapi.console.web.models.fit.increases import further_requests, increases
from quotaapi.console.web.models.fit.needs import Need, deciding
from quotaapi.console.web.models.form_fields import name_suffix
from quotaapi.console.web.visit import Visit


async def review(visit: Visit, question: Object) -> Object:
    """Creates a QuotaReview in the URL's namespace, and returns its status. Raises KubeError."""
    status: Object = (await visit.call("POST", path_of("quotareviews", visit.namespace), question)).body["status"]
    return status


async def verdict(
    visit: Visit, answer: Answer, needs: Sequence[Need], applied: Sequence[RawAppliedQuota]
) -> dict[str, object]:
    """Returns the template variables for `verdict.html`. Raises KubeError."""
    requests = await quota_reader.listed_requests(visit, visit.namespace) if answer.too_low else None
    lacking = list(increases(answer, needs, applied, requests or ()))
    may_ask = answer.can_be_requested and await visit.may("create", "quotarequests", visit.namespace)
    offered = [increase for increase in lacking if may_ask and not increase.is_covered]
    offered.sort(key=lambda increase: not increase.limits)
    return {
        "answer": answer,
        "needs": deciding(needs),
        "increases": lacking,
        "offered": offered,
        "further_requests": further_requests(offered[1:]),
        "suffix": name_suffix(),
    }


def usable_bindings(bindings: Sequence[Object], applied: Sequence[RawAppliedQuota] | None) -> dict[str, Object]:
    """Returns the bindings that a new object can use, by `Kind/name`. `applied` is None if it can't be read."""
    existing = set(map(quota_of, applied or ()))
    return {
        f"{binding['kind']}/{binding['metadata']['name']}": binding
        for binding in bindings
        if not is_terminating(binding) and (applied is None or existing.issuperset(quotas_of(binding)))
    }


def are_alike(bindings: Iterable[Object]) -> bool:
    """Reports whether bindings all have the same quotas, so that a check needn't ask which of them is meant."""
    return len({frozenset(quotas_of(binding)) for binding in bindings}) < 2
