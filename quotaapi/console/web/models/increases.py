"""Works out the quota requests that would end a refusal in "Would it fit?"."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final
from urllib.parse import urlencode

from apis.garden.v1beta1.common.amounts import exact_text
from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.common.metric_names import canonical_name
from apis.garden.v1beta1.quotas.budget import budget_metrics
from apis.garden.v1beta1.quotas.refusal_causes import ExceededLimit, ExhaustedBudget
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.types.quantity import Quantity, nanos_of
from apis.meta.unstructured import dict_at
from quotaapi.console.model.review import Answer
from quotaapi.console.web.models.fitting import Need, lacking

THEN: Final = "then"
"""A query parameter of the form for requests. Each value is the query of a further request, which is offered next."""

_MINUTES_PER_HOUR: Final = 60


@dataclass(frozen=True, slots=True)
class Increase:
    """What one quota lacks.

    * `budgets` has an amount to request for each spent budget, and `last_day` is the end of their period, if any.
    * `pending` are the namespace's undecided requests for this quota. `is_covered` says whether they would be enough.
    """

    quota: RawAppliedQuota
    limits: Sequence[Need]
    budgets: Mapping[str, str]
    last_day: str
    pending: Sequence[RawQuotaRequest]
    is_covered: bool

    def query(self) -> str:
        """Returns the query with which the form for requests opens for this increase."""
        fields = {f"spec.metrics[{need.of.name}]": need.to_ask() for need in self.limits}
        fields |= {f"spec.budget.metrics[{name}]": amount for name, amount in self.budgets.items()}
        return urlencode({"quota": quota_of(self.quota), **fields, "spec.expirationTime": self.last_day})


def increases(
    answer: Answer,
    needs: Sequence[Need],
    applied: Sequence[RawAppliedQuota],
    requests: Sequence[RawQuotaRequest],
    now: datetime,
) -> Iterator[Increase]:
    """Yields an Increase for each quota whose limits or budgets refuse."""
    for quota in applied:
        if not (own := [shortage for shortage in answer.too_low if shortage.quota == quota_of(quota)]):
            continue
        exceeded = {shortage.name for shortage in own if isinstance(shortage, ExceededLimit)}
        spent = [shortage for shortage in own if isinstance(shortage, ExhaustedBudget)]
        suggested = lacking(quota, now)
        pending = [
            request
            for request in requests
            if request["status"]["phase"] == "Pending" and quota_of(request) == quota_of(quota)
        ]
        yield Increase(
            quota,
            [need for need in needs if quota_of(need.of.quota) == quota_of(quota) and need.of.name in exceeded],
            {budget.name: _budget_to_ask(answer, budget, budget_metrics(suggested)) for budget in spent},
            suggested.get("expirationTime", "") if spent else "",
            pending,
            all(_is_covered(answer, shortage, pending) for shortage in own),
        )


def _budget_to_ask(answer: Answer, budget: ExhaustedBudget, suggested: Mapping[str, str]) -> str:
    """Returns the suggested amount. If the budget is too small for the new usage, it is at least an hour of that."""
    text = suggested.get(budget.name, "")
    rate = answer.excessive_rate(budget)
    return exact_text(Quantity(rate, budget.format)) if rate > nanos_of(text or "0") else text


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
