"""Works out the quota requests that would end a refusal in "Would it fit?"."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final
from urllib.parse import urlencode

from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.common.metric_names import canonical_name
from apis.garden.v1beta1.quotas.quotarequest_conditions import PENDING
from apis.garden.v1beta1.quotas.refusal_causes import ExceededLimit, ExhaustedBudget
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.types.quantity import nanos_of
from apis.meta.unstructured import dict_at, is_terminating
from quotaapi.console.model.review import Answer
from quotaapi.console.web.models.fit.needs import Need

THEN: Final = "then"
"""A query parameter of the form for requests. Each value is the query of a further request, which is offered next."""

_MINUTES_PER_HOUR: Final = 60


@dataclass(frozen=True, slots=True)
class Increase:
    """What one quota lacks.

    * `limits` have the amounts that are missing even if the `pending` requests are granted.
    * `budgets` are the spent budgets. No amount is suggested, because only the user knows how long the work will run.
    * `pending` are the namespace's undecided requests for something that is missing.
    * `is_covered` says whether those would be enough. If so, `limits` and `budgets` are what is missing without them.
    """

    quota: RawAppliedQuota
    limits: Sequence[Need]
    budgets: Sequence[ExhaustedBudget]
    pending: Sequence[RawQuotaRequest]
    is_covered: bool

    def query(self) -> str:
        """Returns the query with which the form for requests opens for this increase."""
        fields = {f"spec.metrics[{need.of.name}]": need.to_ask() for need in self.limits}
        fields |= {f"spec.budget.metrics[{budget.name}]": "" for budget in self.budgets}
        return urlencode({"quota": quota_of(self.quota), **fields})


def increases(
    answer: Answer, needs: Sequence[Need], applied: Sequence[RawAppliedQuota], requests: Sequence[RawQuotaRequest]
) -> Iterator[Increase]:
    """Yields an Increase for each quota whose limits or budgets refuse."""
    for quota in applied:
        if not (own := [shortage for shortage in answer.too_low if shortage.quota == quota_of(quota)]):
            continue
        pending = [
            request
            for request in requests
            if request["status"]["phase"] == PENDING and not is_terminating(request)
            if quota_of(request) == quota_of(quota) and any(_asked(shortage, [request]) for shortage in own)
        ]
        uncovered = [shortage for shortage in own if not _is_covered(answer, shortage, pending)]
        requested = {
            shortage.name: _asked(shortage, pending) if uncovered else 0
            for shortage in uncovered or own
            if isinstance(shortage, ExceededLimit)
        }
        limits = [
            replace(need, requested=requested[need.of.name])
            for need in needs
            if quota_of(need.of.quota) == quota_of(quota) and need.of.name in requested
        ]
        spent = [shortage for shortage in uncovered or own if isinstance(shortage, ExhaustedBudget)]
        yield Increase(quota, limits, spent, pending, is_covered=not uncovered)


def _asked(shortage: ExceededLimit | ExhaustedBudget, requests: Sequence[RawQuotaRequest]) -> int:
    """Returns the nanos by which these requests would raise the limit or budget that is too low."""
    path = ("metrics",) if isinstance(shortage, ExceededLimit) else ("budget", "metrics")
    return sum(
        int(nanos_of(text))
        for request in requests
        for name, text in dict_at(request, "spec", *path).items()
        if canonical_name(name) == shortage.metric
    )


def _is_covered(answer: Answer, shortage: ExceededLimit | ExhaustedBudget, pending: Sequence[RawQuotaRequest]) -> bool:
    if isinstance(shortage, ExceededLimit):
        return _asked(shortage, pending) >= shortage.excess
    needed = max(shortage.spent, answer.excessive_rate(shortage) // _MINUTES_PER_HOUR)
    return shortage.budget + _asked(shortage, pending) > needed


def further_requests(offered: Sequence[Increase]) -> str:
    """Returns the query parameters that make the form for requests go on to these increases."""
    return urlencode([(THEN, increase.query()) for increase in offered])
