"""Compares what a file needs with the limits that apply to it, and reaches one verdict. Nothing here does I/O."""

from collections.abc import Sequence
from dataclasses import asdict, dataclass, field

from admission.quota.model.refusal import unspecified
from admission.quota.model.usage import QuotaLimit, Usage, encode
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.metering.meter import PODS
from apis.garden.v1beta1.quotas.refusal_causes import (
    BUDGET_SPENT,
    NO_NEXT_STEPS,
    NOTE,
    OBJECTION,
    RESOURCE_OMITTED,
    ExceededLimit,
    NextSteps,
    objections_of,
    refusal_message,
    shortages_of,
)
from apis.meta.types.units import ZERO, Nanos
from apis.meta.values import Object
from quotaapi.console.model.resource_quotas import ResourceQuota
from quotaapi.console.plugin.why.needs import Need, Timing, total_of
from quotaapi.console.text.shortages import shortage_text


@dataclass(slots=True)
class Account:
    """A set of limits, and the usage of the `namespaces` that share them.

    `quota` is the namespace and name of a Quota or a ResourceQuota. `restricted` has the metrics with a limit or a
    budget. If it isn't certain that the limits apply, `condition` says when they do. It follows the word "if".
    """

    quota: QuotaRef
    limits: Sequence[QuotaLimit[Nanos]]
    used: Usage
    restricted: Sequence[str]
    namespaces: set[str] = field(default_factory=set)
    only_warns: bool = False
    needs_binding: bool = False
    resource_quota: ResourceQuota | None = None
    condition: str = ""
    next_steps: NextSteps = NO_NEXT_STEPS

    @property
    def is_resource_quota(self) -> bool:
        return self.resource_quota is not None

    def covers(self, need: Need) -> bool:
        return need.namespace in self.namespaces and (not self.needs_binding or self.quota in need.bound_quotas)

    def condition_for(self, metric: str, needs: Sequence[Need]) -> str:
        """Returns the `condition` for one limit."""
        if self.resource_quota is None:
            return self.condition
        return self.resource_quota.condition(
            metric, (name for need in needs for name in need.created | need.final.keys())
        )


@dataclass(slots=True)
class Verdict:
    """The result of checking a file.

    It doesn't fit if there are `causes`, which have the format of a refusal. Otherwise, it may not fit if anything
    is `unchecked`. `objects` lists the highest increase that each object needs, for the restricted metrics.
    """

    causes: list[Object] = field(default_factory=list)
    unchecked: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    commands: list[str] = field(default_factory=list)
    objects: list[Object] = field(default_factory=list)
    charged: list[Object] = field(default_factory=list)
    currency: str = ""

    def judge(self, needs: Sequence[Need], accounts: Sequence[Account]) -> None:
        """Adds the findings about each object, and those about their sums."""
        for account in accounts:
            covered = list(filter(account.covers, needs))
            for limit in account.limits:
                self._check_limit(account, limit, covered)
            for need in covered:
                self._check_omitted(account, need)
        for need in needs:
            self._add(need, {metric for account in accounts if account.covers(need) for metric in account.restricted})

    def status(self) -> Object:
        """Returns the verdict as a QuotaReview's status, with extra fields. It is only `allowed` if that is certain."""
        # Several objects can meet the same spent budget, a few milliseconds of spending apart.
        causes = list({_identity(cause): cause for cause in self.causes}.values())
        if not shortages_of(causes):  # The file makes room for an object that was refused on its own.
            causes = [cause for cause in causes if cause.get("reason") != NOTE]
        fields = asdict(self) | {
            "causes": causes,
            "reason": refusal_message(shortages_of(causes), objections_of(causes)),
            "unchecked": list(dict.fromkeys(self.unchecked)),
            "warnings": list(dict.fromkeys(self.warnings)),
            "notes": list(dict.fromkeys(self.notes)),
        }
        return {"allowed": not (causes or self.unchecked)} | {key: value for key, value in fields.items() if value}

    def _add(self, need: Need, restricted: set[str]) -> None:
        self.warnings += need.warnings
        self.commands += need.commands
        self.unchecked += (f"{need.title}: {doubt.text}" for doubt in need.doubts if doubt.matters(restricted))
        if need.timing is Timing.MAYBE:
            texts = (*map(shortage_text, shortages_of(need.causes)), *objections_of(need.causes))
            self.unchecked += (f"If {need.condition}: {text}" for text in texts)
        else:
            self.causes += need.causes
            if any(cause.get("reason") == RESOURCE_OMITTED for cause in need.causes):
                self.notes.append(f"The pods of {need.title} omit a request or limit that a quota requires.")
        if metrics := encode({metric: need.peak(metric) for metric in restricted}):
            self.objects.append({"namespace": need.namespace, "name": need.title, "metrics": metrics})

    def _check_omitted(self, account: Account, need: Need) -> None:
        # `WorkloadReview` checks the file's ResourceQuotas, because those can also be in an existing namespace.
        if account.is_resource_quota or not (found := unspecified(account.quota, account.limits, need.omitted)):
            return
        if account.only_warns or PODS not in need.enforced:
            self.warnings.append(f"{need.title}: {refusal_message(found)}")
        elif account.condition:
            self.unchecked.append(f"{need.title}: if {account.condition}: {refusal_message(found)}")
        else:
            need.causes += (asdict(shortage.cause()) for shortage in found)

    def _check_limit(self, account: Account, limit: QuotaLimit[Nanos], needs: Sequence[Need]) -> None:
        metric = limit.metric
        total = total_of(needs, metric)
        used = account.used.get(metric, ZERO)
        left = limit.nanos - used

        def shortage(increase: Nanos) -> ExceededLimit:
            amounts = max(increase, ZERO), used, limit.nanos
            return ExceededLimit(account.quota, limit.shown, limit.format, *amounts, account.next_steps, self.currency)

        def text(increase: Nanos) -> str:
            return shortage_text(shortage(increase), "the ResourceQuota " if account.is_resource_quota else "")

        # Over a limit, even a pod that only replaces another one is refused.
        is_exceeded = total.least > left and any(need.asks_for(metric) for need in needs)
        is_enforced = account.is_resource_quota or any(metric in need.enforced for need in needs)
        condition = account.condition_for(metric, needs)
        if account.only_warns or not is_enforced:
            if is_exceeded:
                self.warnings.append(refusal_message([shortage(total.least)], is_warning=True))
        elif is_exceeded and not condition:
            objection = {"reason": OBJECTION, "message": text(total.least)}
            self.causes.append(objection if account.is_resource_quota else asdict(shortage(total.least).cause()))
            if total.settled <= left:
                self.notes.append(_rollout_note(needs, metric))
        elif is_exceeded or total.most > max(left, ZERO):
            self.unchecked.append(f"{text(total.most)} That is if {_conditions(condition, needs, metric)}.")
        elif total.settled + sum((need.terminating.get(metric, ZERO) for need in needs), ZERO) > max(left, ZERO):
            self.notes.append("During the rollout, new pods may be refused and retried until old ones have terminated.")


def _identity(cause: Object) -> tuple[object, ...]:
    return cause.get("field"), "" if cause.get("reason") == BUDGET_SPENT else cause.get("message")


def _rollout_note(needs: Sequence[Need], metric: str) -> str:
    titles = ", ".join(need.title for need in needs if need.surge.get(metric))
    return (
        f"There is no room for the rollout of {titles}, which runs old and new pods side by side. "
        "It stalls unless maxUnavailable lets an old pod stop first. With maxSurge: 0, it needs no extra pods."
    )


def _conditions(of_account: str, needs: Sequence[Need], metric: str) -> str:
    """Says what has to happen for the objects to need the upper end of their total."""
    conditions = [of_account]
    for need in needs:
        if need.peak(metric) < 0:
            conditions.append(f"{need.title} hasn't released its quota yet")
        elif need.surge.get(metric):
            conditions.append(f"{need.title} is still rolling out")
        elif need.peak(metric) > 0:
            conditions.append(need.condition)
    return ", and ".join(filter(None, conditions))
