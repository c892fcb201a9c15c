"""Compares the stored ledgers with the sums that the verifier has computed."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from admission.charged_kinds import CHARGED_KINDS
from apis.garden.storage_keys import (
    binding_ledger_key,
    namespace_ledger_key,
    object_key,
    parse_ledger_key,
    quota_references_key,
    split_object_key,
)
from apis.garden.v1beta1.common.metric_names import COST, canonical_name, format_of
from apis.meta.types.quantity import nanos_of, text_of
from apis.meta.types.units import AnyAmount, Nanos, Sums
from quotaapi.cli.verify.state import Affected, QuotaInNamespace, VerifiedState
from quotaapi.cli.verify.stored_items import explained_cost, mispriced
from quotaapi.cli.verify.stored_objects import (
    GrantedTerms,
    LedgerBalance,
    LedgerViolation,
    StoredCharge,
    StoredQuota,
    rate_of,
    sums_of,
    text_of_sums,
)
from quotaapi.cli.verify.stored_spending import wrong_metrics

NO_BALANCE = LedgerBalance()
_CHARGED = " and ".join(CHARGED_KINDS)


@dataclass(slots=True)
class Findings:
    """The violations found at one revision, and the number of comparisons that were made."""

    revision: int
    violations: list[LedgerViolation] = field(default_factory=list)
    checks: int = 0

    def add(self, subject: str, what: str, expected: object, found: object) -> None:
        self.violations.append(LedgerViolation(self.revision, subject, what, str(expected), str(found)))

    def compare(self, subject: str, what: str, expected: Sums[AnyAmount], found: Sums[AnyAmount]) -> None:
        if any(expected[metric] != found[metric] for metric in expected.keys() | found.keys()):
            self.add(subject, what, text_of_sums(expected), text_of_sums(found))

    def compare_spent(self, subject: str, what: str, expected: Sums[AnyAmount], found: Sums[AnyAmount]) -> None:
        """Compares two amounts of spending, and reports differences as the raw integers that are stored."""
        for metric in wrong_metrics(expected, found):
            self.add(subject, f"{metric} {what}", expected[metric], found[metric])

    def compare_items(self, subject: str, when: str, expected: Sums[AnyAmount], found: Sums[AnyAmount]) -> None:
        """Compares the quantities and amounts of line items."""
        for name in sorted(expected.keys() | found.keys()):
            if expected[name] != found[name]:
                self.add(subject, f"{name} {when}", expected[name], found[name])


def check(state: VerifiedState, affected: Affected, findings: Findings) -> None:
    """Checks all ledgers and objects that are affected by one revision's changes."""
    for key in affected.charged & state.charged.keys():
        findings.checks += 1
        if not state.charged[key].balance.charge:
            findings.add(key, "charge", "one", "none")
        if (spends := state.charged[key].spends) is not None:
            findings.compare(key, "rate", spends, rate_of(state.charged[key].balance.charge))
        _check_items(key, state.charged[key], findings)
    owners = [owner for key in affected.ledgers if (owner := parse_ledger_key(key))]
    binding_keys = {object_key(*parts) for parts in owners if parts[0] != "quotas"}
    for key in affected.bindings | binding_keys:
        _check_binding(state, key, findings)
    for namespace in affected.namespaces:
        _check_namespace(state, namespace, findings)
    missing = affected.quotas.keys() - state.quotas.keys()
    quota_keys = {object_key(*parts) for parts in owners if parts[0] == "quotas"}
    for key in affected.references | missing | quota_keys:
        _check_references(state, key, findings)
    for key in affected.quotas.keys() & state.quotas.keys():
        _check_quota(state, key, findings)
    for quota_in_namespace in affected.quotas_in_namespaces:
        _check_usages(state, quota_in_namespace, affected.usages, findings)


def _check_items(key: str, charged: StoredCharge, findings: Findings) -> None:
    if not charged.items:
        return
    cost = rate_of(charged.balance.charge)[COST]
    if (explained := explained_cost(charged.items)) > cost:
        findings.add(key, "sum of the line items", f"at most {cost}", explained)
    for name, expected, found in mispriced(charged.items):
        findings.add(key, name, expected, found)


def _check_binding(state: VerifiedState, key: str, findings: Findings) -> None:
    findings.checks += 1
    expected = state.by_binding.get(key, NO_BALANCE)
    _check_sum(state, binding_ledger_key(*split_object_key(key)), expected, findings)
    if expected.count and key not in state.bindings:
        findings.add(key, "binding", f"to exist for {expected.count} {_CHARGED}", "no such binding")


def _check_namespace(state: VerifiedState, namespace: str, findings: Findings) -> None:
    findings.checks += 1
    key = namespace_ledger_key(namespace)
    _check_sum(state, key, state.by_namespace[namespace], findings)
    stored = state.ledger_items.get(key, Sums())
    findings.compare_items(key, "running", state.items_by_namespace[namespace], stored)


def _check_sum(state: VerifiedState, ledger: str, expected: LedgerBalance, findings: Findings) -> None:
    found = state.ledgers.get(ledger, NO_BALANCE)
    if found.count != expected.count:
        findings.add(ledger, f"number of {_CHARGED}", expected.count, found.count)
    findings.compare(ledger, "charge", expected.charge, found.charge)


def _check_references(state: VerifiedState, key: str, findings: Findings) -> None:
    findings.checks += 1
    ledger = quota_references_key(*split_object_key(key)[1:])
    expected = state.references[key]
    found = state.ledgers.get(ledger, NO_BALANCE).count
    if found != expected:
        findings.add(ledger, "number of bindings and grants", expected, found)
    may_be_missing = expected == len(state.waiting[key]) and not state.by_quota[key].count
    if key not in state.quotas and not may_be_missing:
        findings.add(key, "quota", f"to exist for {expected} bindings and grants", "no such quota")


def _check_quota(state: VerifiedState, key: str, findings: Findings) -> None:
    quota = state.quotas[key]
    if not quota.has_total:
        return
    findings.checks += 1
    expected = state.by_quota[key].charge
    findings.compare(key, "charge", expected, quota.charge)
    _check_shown(key, expected, quota.used, findings)
    if quota.used.keys() != quota.hard.keys():
        findings.add(key, "metrics of status.used", sorted(quota.hard), sorted(quota.used))
    _check_grants(key, state.grants_of[key], quota.granted, findings)
    hard = _limits_in(state, quota, key)
    findings.compare(key, "status.hard", hard, sums_of(quota.shown_hard))
    reason = _near_limit(hard, quota.warn_at, expected, quota.budget_states)
    _check_near_limit(key, reason, quota.near_limit, findings)


def _check_usages(
    state: VerifiedState, quota_in_namespace: QuotaInNamespace, written: set[str], findings: Findings
) -> None:
    """Checks the QuotaUsage that records how much of one quota a namespace is using.

    If the namespace uses the quota, or has been granted extra quota of its own, there must be exactly one
    such QuotaUsage. Its content must be correct.

    A QuotaUsage also shows the quota's limits, but these can be out of date. When a quota's limits change, it
    might have too many QuotaUsages to update in one revision. So the limits are only checked if this revision
    writes the QuotaUsage.
    """
    findings.checks += 1
    quota, namespace = quota_in_namespace
    expected = state.by_quota_in_namespace[quota_in_namespace]
    limits = state.quotas.get(quota)
    granted = {} if limits and limits.has_total else state.grants_of[quota_in_namespace]
    # The QuotaUsage of a deleted quota stays as long as the namespace's ledger lists that quota.
    void = {selected for selected in state.selections.get(namespace, ()) if not state.exists(selected)}
    stored = state.usages_of[quota_in_namespace]
    keys = {key for key in stored if (quota, state.usages[key].quota_uid) not in void}
    if len(keys) != bool(expected.count or granted):
        wanted = "one" if expected.count or granted else "none"
        found = ", ".join(sorted(keys)) or "none"
        findings.add(f"{quota} in {namespace}", "QuotaUsage", wanted, found)
    for key in keys:
        usage = state.usages[key]
        findings.compare(key, "charge", expected.charge, usage.charge)
        _check_shown(key, expected.charge, usage.used, findings)
        _check_grants(key, granted, usage.granted, findings)
        if limits is None or key not in written:
            continue
        if usage.used.keys() != limits.hard.keys():
            findings.add(key, "metrics of status.used", sorted(limits.hard), sorted(usage.used))
        hard = Sums() if limits.has_total else _limits_in(state, limits, quota_in_namespace)
        findings.compare(key, "status.hard", hard, sums_of(usage.shown_hard))
        reason = _near_limit(hard, limits.warn_at, expected.charge, usage.budget_states)
        _check_near_limit(key, reason, usage.near_limit, findings)


def _limits_in(state: VerifiedState, quota: StoredQuota, of: str | QuotaInNamespace) -> Sums[Nanos]:
    """Returns a quota's limits, plus the extra amounts from approved QuotaRequests.

    `of` selects the QuotaRequests. Pass the quota's key to include all of them. Pass a (quota, namespace)
    pair to include only those of that namespace.
    """
    hard = sums_of(quota.hard)
    for terms in state.grants_of[of].values():
        for metric in hard:
            hard[metric] += terms.metrics[metric]
    return hard


def _near_limit(hard: Sums[Nanos], warn_at: int, used: Sums[Nanos], budget_states: frozenset[str]) -> str:
    """Returns the expected reason of the NearLimit condition, or "" if the condition shouldn't be True."""
    if "Exhausted" in budget_states:
        return "Exhausted"
    expected = "NearLimit" if "NearLimit" in budget_states else ""
    for metric, limit in hard.items():
        if used[metric] and used[metric] >= limit:
            return "Exhausted"
        if used[metric] and used[metric] * 100 >= limit * warn_at:
            expected = "NearLimit"
    return expected


def _check_near_limit(key: str, expected: str, found: str, findings: Findings) -> None:
    if found != expected:
        findings.add(key, "condition NearLimit", expected or "not True", found or "not True")


def _check_grants(
    key: str, expected: Mapping[str, GrantedTerms], found: Mapping[str, GrantedTerms], findings: Findings
) -> None:
    if found != expected:
        findings.add(key, "grants", _text_of_grants(expected), _text_of_grants(found))


def _text_of_grants(grants: Mapping[str, GrantedTerms]) -> str:
    return "; ".join(f"{name}: {grants[name]}" for name in sorted(grants)) or "none"


def _check_shown(key: str, expected: Sums[Nanos], shown: Mapping[str, str], findings: Findings) -> None:
    wanted = {name: expected[canonical_name(name)] for name in shown}
    found = {name: nanos_of(quantity) for name, quantity in shown.items()}
    if wanted != found:
        findings.add(key, "status.used", text_of_sums(wanted), text_of_sums(found))


def check_increases(state: VerifiedState, affected: Affected, findings: Findings) -> None:
    """Checks that a revision doesn't increase any usage beyond its limit.

    Quotas with `spec.action: Warn` are skipped.

    Some changes are *exempt*, which means that they are allowed to exceed a limit. A price change is one
    example. One revision can contain both exempt and ordinary changes, and their order is unknown. To avoid
    false alarms, the check assumes this order: exempt decreases first, then the ordinary changes, and exempt
    increases last.
    """
    for key, before in affected.quotas.items():
        quota = state.quotas.get(key)
        if quota is not None and quota.has_total and not quota.only_warns:
            grown = _Grown(before, state.by_quota[key].charge, _exempt(affected, key))
            _check_grown(key, _limits_in(state, quota, key), grown, findings)
    for (key, namespace), before in affected.quotas_in_namespaces.items():
        quota = state.quotas.get(key)
        if quota is not None and not (quota.has_total or quota.only_warns):
            after = state.by_quota_in_namespace[key, namespace].charge
            grown = _Grown(before, after, _exempt(affected, (key, namespace)))
            hard = _limits_in(state, quota, (key, namespace))
            _check_grown(f"{key} in {namespace}", hard, grown, findings)


@dataclass(frozen=True, slots=True)
class _Grown:
    """A charge before and after a revision. `exempt` is the part of the change that isn't subject to limits."""

    before: Sums[Nanos]
    after: Sums[Nanos]
    exempt: Sums[Nanos]


def _exempt(affected: Affected, key: str | QuotaInNamespace) -> Sums[Nanos]:
    return affected.exempt.get(key, NO_BALANCE.charge)


def _check_grown(subject: str, hard: Sums[Nanos], grown: _Grown, findings: Findings) -> None:
    findings.checks += 1
    for metric, limit in hard.items():
        exempt = grown.exempt[metric]
        before = grown.before[metric] + min(exempt, 0)
        after = grown.after[metric] - max(exempt, 0)
        if after > limit and after > before:
            form = format_of(metric)
            change = f"{text_of(before, form)} to {text_of(after, form)}"
            findings.add(subject, f"increase of {metric}", f"at most {text_of(limit, form)}", change)
