"""Works out the quota requests that would end a refusal in "Would it fit?"."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlencode

from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.common.metric_names import canonical_name
from apis.garden.v1beta1.quotas.refusal_causes import ExceededLimit, ExhaustedBudget
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.types.quantity import nanos_of
from apis.meta.unstructured import dict_at
from quotaapi.console.model.review import Answer
from quotaapi.console.web.models.fit.needs import Need

THEN: Final = "then"
"""A query parameter of the form for requests. Each value is the query of a further request, which is offered next."""

_MINUTES_PER_HOUR: Final = 60


@dataclass(frozen=True, slots=True)
class Increase:
    """What one quota lacks.

    * `budgets` are the spent budgets. No amount is suggested, because only the user knows how long the work will run.
    * `pending` are the namespace's undecided requests for this quota. `is_covered` says whether they would be enough.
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
        exceeded = {shortage.name for shortage in own if isinstance(shortage, ExceededLimit)}
        spent = [shortage for shortage in own if isinstance(shortage, ExhaustedBudget)]
        pending = [
            request
            for request in requests
            if request["status"]["phase"] == "Pending" and quota_of(request) == quota_of(quota)
        ]
        yield Increase(
            quota,
            [need for need in needs if quota_of(need.of.quota) == quota_of(quota) and need.of.name in exceeded],
            spent,
            pending,
            all(_is_covered(answer, shortage, pending) for shortage in own),
        )


def _is_covered(answer: Answer, shortage: ExceededLimit | ExhaustedBudget, pending: Sequence[RawQuotaRequest]) -> bool:
    def asked(*path: str) -> int:
        amounts = (dict_at(request, "spec", *path) for request in pending)
        return sum(
            int(nanos_of(text))
            for of_one in amounts
            for name, text in of_one.items()
            if canonical_name(name) == shortage.metric
        )

    if isinstance(shortage, ExceededLimit):
        return asked("metrics") >= shortage.excess
    needed = max(shortage.spent, answer.excessive_rate(shortage) // _MINUTES_PER_HOUR)
    return shortage.budget + asked("budget", "metrics") > needed


def further_requests(offered: Sequence[Increase]) -> str:
    """Returns the query parameters that make the form for requests go on to these increases."""
    return urlencode([(THEN, increase.query()) for increase in offered])
