"""Sums up the last day's refusals by quota, for the first screen of the web UI and of the plugin.

A quota's usage doesn't tell whether it is stopping anyone. With 6 of 8 GPUs in use, it refuses a Job that needs 4,
whereas a full quota may refuse nothing. So the summaries start from the refusals, and only add the usage to
explain them.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from apis.garden.v1beta1.common.fields import Action
from apis.garden.v1beta1.common.metric_names import canonical_name
from apis.garden.v1beta1.common.metric_nouns import amount_phrase
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.quota import parent_of
from apis.garden.v1beta1.wire.quota import RawAnyQuota
from apis.meta.unstructured import own_namespace
from quotaapi.console.client.calls import if_allowed
from quotaapi.console.model.limits import AppliedBudget, AppliedLimit, applied_budgets, applied_limits, is_shared
from quotaapi.console.model.periods import DayRange
from quotaapi.console.readers.quota_reader import Asker
from quotaapi.console.readers.refusals import Exceeded, Refusal, RefusalQuery, read_quota_refusals, read_refusals

_RECENT: Final = timedelta(days=1)

_URGENT: Final = timedelta(hours=1)
"""Kubernetes' controllers retry at least every 17 minutes, so a workload that is still waiting stays urgent."""


@dataclass(frozen=True, slots=True)
class RefusalSummary:
    """The recent refusals by one quota. If the quota limits each namespace separately, they are from one namespace.

    * `is_urgent` is true if any of them happened in the last hour, and isn't resolved.
    * `example` is the latest one that has details, and `cause` is what it exceeded.
    * `restriction` is the current state of that limit or budget, if it still exists and the user can see it.
    """

    refusals: Sequence[Refusal]
    is_urgent: bool
    example: Refusal
    cause: Exceeded
    restriction: AppliedLimit | AppliedBudget | None

    @property
    def last_time(self) -> datetime:
        return max(refusal.last_time for refusal in self.refusals)

    @property
    def namespaces(self) -> set[str]:
        return {refusal.namespace for refusal in self.refusals}

    @property
    def reason(self) -> str:
        """Text such as "GPUs: 6 of 8 in use"."""
        if self.restriction:
            return self.restriction.summary
        if not self.cause.metric:
            return "Various limits"
        if not self.cause.quota:
            return self.cause.source
        return self.cause.title

    def attempts(self, here: str = "") -> str:
        """Returns text such as "Refused Job/train (4 GPUs) in lab. The last of 13 attempts was", for a time to follow.

        The namespace is left out if it is `here`.
        """
        words = [self.example.workload or "workloads"]
        if self.cause.max_requested and not self.cause.is_budget:
            words.append(f"({amount_phrase(self.cause.metric, self.cause.max_requested)})")
        if self.example.namespace != here:
            words.append(f"in {self.example.namespace}")
        example = " ".join(words)
        if len({(refusal.namespace, refusal.workload) for refusal in self.refusals}) > 1:
            return f"Refused several workloads, including {example}. The last attempt was"
        if (count := sum(refusal.count for refusal in self.refusals)) > 1:
            return f"Refused {example}. The last of {count:,} attempts was"
        return f"Refused {example}"


def recent_query(now: datetime) -> RefusalQuery:
    """Returns the query for the refusals that `summarize` needs. Warnings could crowd them out, so it omits those."""
    return RefusalQuery(DayRange((now - _RECENT).date(), now.date()), action=Action.DENY)


async def read_latest(
    asker: Asker, now: datetime, *, limit: int, only: Iterable[QuotaRef] | None = None
) -> tuple[list[Refusal], str]:
    """Returns up to `limit` rows for `summarize`, and a warning if any may be missing. Raises KubeError.

    If `only` is given, just the reports of those quotas are read.
    """
    if only is None:
        found = await if_allowed(read_refusals(asker, recent_query(now), limit=limit + 1))
    else:
        found = await if_allowed(read_quota_refusals(asker, recent_query(now), only, limit=limit + 1))
    if found is None:
        return [], "You don't have access to refusals, so this page can't tell whether anything was refused."
    warning = ""
    if len(found.rows) > limit and now - found.rows[limit].last_time < _RECENT:
        warning = "There are too many refusals to read, so older ones are missing here. Open a quota to see its own."
    return found.rows[:limit], warning


def summarize(refusals: Sequence[Refusal], quotas: Sequence[RawAnyQuota], now: datetime) -> list[RefusalSummary]:
    """Groups the refusals of the last 24 hours. `quotas` are the AppliedQuotas and shared Quotas that the user sees.

    Parent quotas come first, because they stop several teams. The others follow by their number of refused namespaces.
    """
    restrictions = defaultdict[tuple[str, str], list[AppliedLimit | AppliedBudget]](list)
    refused = {refusal.namespace for refusal in refusals}
    ledgers = [quota for quota in quotas if is_shared(quota) or own_namespace(quota) in refused]
    known: list[AppliedLimit | AppliedBudget] = [*applied_limits(ledgers), *applied_budgets(ledgers, now)]
    for restriction in known:
        restrictions[restriction.quota_name, restriction.namespace].append(restriction)
    parents = {str(parent) for parent in map(parent_of, quotas) if parent}
    groups = defaultdict[tuple[str, str], list[Refusal]](list)
    for refusal in refusals:
        if refusal.action is Action.DENY and now - refusal.last_time < _RECENT:
            for quota in {cause.quota for cause in refusal.exceeded}:
                shared = quota in parents or (quota, "") in restrictions
                groups[quota, "" if shared else refusal.namespace].append(refusal)
    summaries = [_summary(key[0], groups[key], restrictions[key], now) for key in sorted(groups)]
    summaries.sort(key=lambda summary: (summary.cause.quota not in parents, -len(summary.namespaces)))
    return _taking_turns(summaries)


def _taking_turns(summaries: Iterable[RefusalSummary]) -> list[RefusalSummary]:
    """Puts each quota's first summary before any quota's second, so that one quota can't fill the first screen."""
    turns = Counter[tuple[str, bool]]()
    rounds = defaultdict[int, list[RefusalSummary]](list)
    for summary in summaries:
        key = (summary.cause.quota, summary.is_urgent)
        rounds[turns[key]].append(summary)
        turns[key] += 1
    return [summary for of_round in rounds.values() for summary in of_round]


def _summary(
    quota: str, refusals: Sequence[Refusal], restrictions: Iterable[AppliedLimit | AppliedBudget], now: datetime
) -> RefusalSummary:
    urgent = [refusal for refusal in refusals if now - refusal.last_time < _URGENT and not refusal.is_resolved]
    example = max(urgent or refusals, key=lambda refusal: (bool(refusal.metric), refusal.last_time))
    # A higher limit wouldn't help while a budget is spent, or if the pods omit its metric.
    causes = (cause for cause in example.exceeded if cause.quota == quota)
    cause = max(causes, key=lambda cause: (cause.is_omitted, cause.is_budget))
    if cause.is_omitted:
        return RefusalSummary(refusals, bool(urgent), example, cause, None)
    kind = AppliedBudget if cause.is_budget else AppliedLimit
    by_metric = {restriction.metric: restriction for restriction in restrictions if isinstance(restriction, kind)}
    return RefusalSummary(refusals, bool(urgent), example, cause, by_metric.get(canonical_name(cause.metric)))
