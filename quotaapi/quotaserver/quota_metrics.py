"""Exports the usage and limits of quotas as Prometheus metrics. The values come from the watch cache."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime
from itertools import chain

from prometheus_client import Metric

from admission.plugins.gardener.omitted_quotas import is_total, omissions
from admission.quota.model.charge_targets import usage_name
from admission.quota.model.views import BindingView, binding_view, quota_view
from apis.garden.storage_keys import resource_prefix, split_object_key
from apis.garden.v1beta1.common.fields import NO_LIMITS, Action, action_of, enforced_condition
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.metering.quotaclaim import EVICTION_INDEX
from apis.garden.v1beta1.quotas.budget import period_of
from apis.garden.v1beta1.quotas.budget_use import uses_at
from apis.garden.v1beta1.quotas.quota import ready_condition, selector_of
from apis.garden.v1beta1.quotas.quota_fields import DEFAULT_WARN_AT_PERCENT, Scope
from apis.garden.v1beta1.register import QUOTA, QUOTA_CLAIM, QUOTA_REQUEST, QUOTA_USAGE
from apis.meta import metrics
from apis.meta.storage.record import Record
from apis.meta.types.quantity import NANOS, nanos_of
from apis.meta.values import Object
from storage.interface import Reader

_ByQuota = Mapping[tuple[str, str], Sequence[Record]]

_LABELS = ("quota_namespace", "quota", "workload_namespace", "metric")
_USED = metrics.sampled(
    "quotaapi_quota_used",
    "Current usage of a quota. For scope `project`, the `workload_namespace` label is the namespace. All "
    "replicas report the same value, so aggregate with `max by`.",
    _LABELS,
    stability="BETA",
)
_HARD = metrics.sampled("quotaapi_quota_hard", "Limits of a quota, including grants.", _LABELS, stability="BETA")
_BUDGET_SPENT = metrics.sampled(
    "quotaapi_quota_budget_spent",
    "Spending against a budget in its current period: the metric (sizes in bytes) multiplied by "
    "hours, or money for `cost`.",
    _LABELS,
)
_BUDGET_HARD = metrics.sampled("quotaapi_quota_budget_hard", "Budgets of a quota, including grants.", _LABELS)
_BUDGET_RATE = metrics.sampled("quotaapi_quota_budget_rate", "Current spending per hour against a budget.", _LABELS)
_BUDGET_RUNS_OUT = metrics.sampled(
    "quotaapi_quota_budget_runs_out_timestamp_seconds",
    "Time at which a budget will run out at the current rate. Omitted if it will last until it "
    "renews, or is already spent.",
    _LABELS,
)
_BUDGET_PERIOD = metrics.sampled(
    "quotaapi_quota_budget_period_seconds",
    "The length of the current period of a quota's budget. Omitted if the budget never renews.",
    ("quota_namespace", "quota"),
)
_WARN_RATIO = metrics.sampled(
    "quotaapi_quota_warn_ratio",
    "A quota's `warnAtPercent`, as a fraction of 1.",
    ("quota_namespace", "quota"),
    stability="BETA",
)
_INFO = metrics.sampled(
    "quotaapi_quota_info",
    "Always 1, for each quota. The `contact` label is the quota's `spec.contact`, or empty if "
    "that contains unprintable characters.",
    ("quota_namespace", "quota", "contact"),
)
_PENDING = metrics.sampled(
    "quotaapi_quota_pending_requests",
    "Number of a namespace's QuotaRequests that are waiting for approval. Omitted if there are none.",
    ("quota_namespace", "quota", "workload_namespace"),
)
_EVICTIONS = metrics.sampled(
    "quotaapi_quota_pending_evictions",
    "Number of a namespace's pods that have received an eviction notice and are still running. "
    "Omitted if there are none.",
    ("quota_namespace", "quota", "workload_namespace"),
)
_READY = metrics.sampled(
    "quotaapi_quota_ready",
    "1 if the quota's selector has been applied to all namespaces, otherwise 0. Quotas without a selector are omitted.",
    ("quota_namespace", "quota"),
)
_ENFORCED = metrics.sampled(
    "quotaapi_quota_enforced",
    "1 if the quota's `Enforced` condition is True, otherwise 0. Quotas without a selector, "
    "without limits or with `action: Warn` are omitted.",
    ("quota_namespace", "quota"),
)
_OMITTING = metrics.sampled(
    "quotaapi_quota_omitting_bindings",
    "Number of bindings that omit a quota of scope `secret`, although other bindings of the same secret refer to it.",
    ("quota_namespace", "quota"),
)
_LEFT_OUT = metrics.sampled(
    "quotaapi_quotas_left_out",
    "Number of quotas of scope `project` that are omitted because of `--namespace-metrics-max-quotas`.",
)


def quota_metrics(reader: Reader, max_quotas: int, clock: Callable[[], datetime]) -> Iterator[Metric]:
    """Returns the Prometheus metrics for the quotas that are currently cached.

    The iterator decodes the quotas lazily, and may be consumed in another thread.

    A quota with `scope: project` has separate series for every namespace. To limit the number of series,
    these quotas are sorted by namespace and name, and only the first `max_quotas` report their usage.
    """
    quotas = reader.cached(resource_prefix(QUOTA.plural)) or ()
    usages = reader.cached(resource_prefix(QUOTA_USAGE.plural)) or ()
    bindings = [reader.cached(resource_prefix(plural)) or () for plural in BINDING_PLURALS.values()]
    names = [split_object_key(record.key)[1:] for record in quotas]
    requests = {name: reader.by_index(QUOTA_REQUEST.plural, "pendingQuota", "/".join(name)) for name in names}
    evictions = {name: reader.by_index(QUOTA_CLAIM.plural, EVICTION_INDEX, "/".join(name)) for name in names}
    return chain(
        _families(quotas, usages, max_quotas, clock()),
        _omitting(quotas, bindings),
        _pending(requests, evictions),
    )


def _pending(requests: _ByQuota, evictions: _ByQuota) -> Iterator[Metric]:
    for declared, by_quota in ((_PENDING, requests), (_EVICTIONS, evictions)):
        counts = Counter(
            (*quota, split_object_key(record.key)[1]) for quota, records in by_quota.items() for record in records
        )
        yield declared.by(dict(counts.items()))


def _omitting(quotas: Sequence[Record], bindings: Sequence[Sequence[Record]]) -> Iterator[Metric]:
    totals = {record.key for record in quotas if is_total(quota_view(record.key, record.object()))}
    by_secret: dict[tuple[str, str], list[BindingView]] = {}
    for binding in map(binding_view, chain(*bindings)):
        by_secret.setdefault(binding.secret, []).append(binding)
    counts: Counter[tuple[str, ...]] = Counter()
    for of_secret in by_secret.values():
        quota, omitting = omissions(of_secret, totals)
        if omitting:
            counts[split_object_key(quota)[1:]] += len(omitting)
    yield _OMITTING.by(dict(counts.items()))


def _families(quotas: Sequence[Record], usages: Sequence[Record], max_quotas: int, now: datetime) -> Iterator[Metric]:
    statuses: dict[tuple[str, str, str], Object] = {}
    ratios = {}
    ready = {}
    enforced = {}
    per_namespace = []
    infos = {}
    periods = {}
    for record in quotas:
        obj = record.object()
        quota = obj["metadata"]["namespace"], obj["metadata"]["name"]
        contact = obj["spec"].get("contact", "")
        infos[*quota, contact if contact.isprintable() else ""] = 1
        ratios[quota] = obj["spec"].get("warnAtPercent", DEFAULT_WARN_AT_PERCENT) / 100
        if "budget" in obj["spec"] and (bounds := period_of(obj, "spec").bounds(now)):
            periods[quota] = (bounds[1] - bounds[0]).total_seconds()
        if selector_of(obj) is not None:
            ready[quota] = int((ready_condition(obj) or {}).get("status") == "True")
            condition = enforced_condition(obj) or {}
            if condition.get("reason") != NO_LIMITS and action_of(obj) is Action.DENY:
                enforced[quota] = int(condition.get("status") == "True")
        if obj["spec"].get("scope") == Scope.PROJECT:
            per_namespace.append(quota)
        else:
            statuses[*quota, ""] = obj.get("status") or {}
    reported = {usage_name(*quota): quota for quota in per_namespace[:max_quotas]}
    for record in usages:
        if (name := record.key.rpartition("/")[2]) in reported:
            obj = record.object()
            statuses[*reported[name], obj["metadata"]["namespace"]] = obj.get("status") or {}
    for declared, field in ((_USED, "used"), (_HARD, "hard")):
        yield declared.by(
            {
                (*labels, metric): nanos_of(amount) / NANOS
                for labels, status in statuses.items()
                for metric, amount in (status.get(field) or {}).items()
            }
        )
    yield from _budgets(statuses, now)
    yield _BUDGET_PERIOD.by(periods)
    yield _INFO.by(infos)
    yield _WARN_RATIO.by(ratios)
    yield _READY.by(ready)
    yield _ENFORCED.by(enforced)
    yield _LEFT_OUT.of(len(per_namespace) - len(reported))


def _budgets(statuses: Mapping[tuple[str, str, str], Object], now: datetime) -> Iterator[Metric]:
    uses = [
        ((*labels, use.name), use)
        for labels, status in statuses.items()
        for use in uses_at(status.get("budget") or {}, now)
    ]
    yield _BUDGET_SPENT.by({labels: use.spent / NANOS for labels, use in uses})
    yield _BUDGET_HARD.by({labels: use.hard / NANOS for labels, use in uses})
    yield _BUDGET_RATE.by({labels: use.rate / NANOS for labels, use in uses})
    yield _BUDGET_RUNS_OUT.by(
        {labels: use.runs_out.timestamp() for labels, use in uses if use.runs_out is not None and not use.is_exhausted}
    )
