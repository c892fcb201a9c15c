"""Defines the verifier's view of each kind of stored object, and the violations that the verifier reports."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from admission.quota.charged_kind import ChargedKind
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.common.fields import NEAR_LIMIT
from apis.garden.v1beta1.common.metric_names import CLAIM_COUNT, canonical_name, format_of
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.gardener.shoot import SHOOT
from apis.garden.v1beta1.metering.quotaclaim import QUOTA_CLAIM
from apis.garden.v1beta1.quotas.quota_fields import DEFAULT_WARN_AT_PERCENT, Scope
from apis.garden.v1beta1.quotas.quotarequest_conditions import GRANTED
from apis.meta.storage.record import Charge, Record
from apis.meta.types.quantity import NANOS, nanos_of, text_of
from apis.meta.types.units import NanoHours, Nanos, Sums
from apis.meta.unstructured import at
from apis.meta.values import Object
from quotaapi.cli.verify.stored_items import item_sums

_NOTHING: Sums[Nanos] = Sums()

BINDINGS = frozenset(BINDING_PLURALS.values())

QuotaIdentity = tuple[str, str]
"""The key and the uid of a quota."""

Change = tuple[str, Record | None]
"""A key and its new value, or None for a deletion."""


@dataclass(frozen=True, slots=True)
class LedgerViolation:
    """An incorrect value that the verifier has found. `subject` is the key in etcd, and `what` names the wrong part."""

    revision: int
    subject: str
    what: str
    expected: str
    found: str

    def __str__(self) -> str:
        return f"revision {self.revision}: {self.subject}: {self.what}: expected {self.expected}, found {self.found}"


@dataclass(slots=True)
class LedgerBalance:
    """A sum of charges, and the number of objects that contribute to it."""

    charge: Sums[Nanos] = field(default_factory=Sums)
    count: int = 0

    def add(self, other: LedgerBalance, sign: int = 1) -> None:
        for metric, nanos in other.charge.items():
            self.charge[metric] += sign * nanos
        self.count += sign * other.count


@dataclass(frozen=True, slots=True)
class StoredCharge:
    """The verifier's copy of an object that counts against quotas, such as a claim or a Shoot.

    * `body` is a hash of the object. If the object is charged a different amount while the hash stays the
      same, the cause was a price change.
    * `observed` contains the amounts of a claim that are allowed to exceed a limit, because
      they already exist.
    * `spends` contains the amounts that the object should be billed for. It is None if the object is billed
      for everything that it counts against quotas.
    * `reports_hibernation` is a Shoot's `status.hibernated`.
    * `items` contains its line items.

    Don't modify the values in these fields, because instances with equal values share them.
    """

    bindings: tuple[str, ...]
    balance: LedgerBalance
    body: int
    observed: Sums[Nanos]
    spends: Sums[Nanos] | None
    reports_hibernation: bool
    items: Sums[Nanos]


@dataclass(frozen=True, slots=True)
class StoredQuota:
    """The verifier's view of a Quota.

    * `hard` is spec.metrics, `used` is status.used, and `shown_hard` is status.hard.
    * `near_limit` is the reason of the NearLimit condition. It is empty unless the condition is True.
    * `budget_states` contains the states in status.budget.
    """

    uid: str
    has_total: bool
    selects: bool
    only_warns: bool
    warn_at: int
    hard: Mapping[str, str]
    used: Mapping[str, str]
    shown_hard: Mapping[str, str]
    near_limit: str
    budget_states: frozenset[str]
    charge: Sums[Nanos]
    granted: Mapping[str, GrantedTerms]


@dataclass(frozen=True, slots=True)
class GrantedTerms:
    """The additions that a grant makes to a quota's limits (`metrics`), lifetime (`days`) and `budget`."""

    metrics: Sums[Nanos]
    days: int
    budget: Sums[NanoHours]

    def __str__(self) -> str:
        budget = f",budget {text_of_sums(self.budget)}" if self.budget else ""
        return f"{text_of_sums(self.metrics)},+{self.days}d{budget}"


@dataclass(frozen=True, slots=True)
class StoredUsage:
    """The verifier's copy of a QuotaUsage, which records how much of one quota a namespace is using.

    `quota` is the key of the quota. `quota_uid` is empty unless the quota has a selector. `granted` contains
    the extra quota from each approved QuotaRequest.
    """

    quota: str
    quota_uid: str
    used: Mapping[str, str]
    shown_hard: Mapping[str, str]
    near_limit: str
    budget_states: frozenset[str]
    charge: Sums[Nanos]
    granted: Mapping[str, GrantedTerms]


@dataclass(frozen=True, slots=True)
class StoredGrant:
    """A QuotaRequest that has been granted. `quota` is the key of its quota, and `name` is its `namespace/name`."""

    quota: str
    name: str
    terms: GrantedTerms


def read_charged(kind: ChargedKind, record: Record, before: StoredCharge | None) -> StoredCharge:
    """Reads a charged object. `before` is its previous version, if the verifier has seen one."""
    obj = record.object()
    observed = _NOTHING
    spends = None
    if kind.resource is QUOTA_CLAIM:
        observed = _shared(_observed(obj)).charge
        if (running := _running(obj)) is not None:
            spends = _shared(running).charge
    balance = _shared(sums_of(record.header.charge))
    if kind.resource is SHOOT:
        whole = Sums({name: nanos for name, nanos in balance.charge.items() if name[0] not in "+-"})
        spends = _NOTHING if _is_asleep(obj, balance.charge, before) else _shared(whole).charge
    reports_hibernation = at(obj, "status", "hibernated") is True
    items = _shared(item_sums(record.header.items, Nanos)).charge
    return StoredCharge(kind.bindings(obj), balance, hash(record.body), observed, spends, reports_hibernation, items)


def _is_asleep(shoot: Object, charge: Sums[Nanos], before: StoredCharge | None) -> bool:
    """Reports whether a Shoot should spend nothing, because the provisioner has reported its current hibernation."""
    if at(shoot, "spec", "hibernation", "enabled") is not True or at(shoot, "status", "hibernated") is not True:
        return False
    if before is None:
        return not rate_of(charge)  # The report can be from an earlier hibernation, so either is possible.
    is_observed = at(shoot, "status", "observedGeneration") == shoot["metadata"].get("generation", 0)
    return is_observed or not before.reports_hibernation or not before.spends


def _shared(sums: Sums[Nanos]) -> LedgerBalance:
    """Returns the balance of a single object whose charge is `sums`. Equal charges share one cached balance.

    All pods of a workload have the same charge, so this sharing saves most of the memory.
    """
    return _balance_of(tuple(sums.items()))


@lru_cache(maxsize=4096)
def _balance_of(amounts: tuple[tuple[str, Nanos], ...]) -> LedgerBalance:
    return LedgerBalance(Sums(dict(amounts)), 1)


def _running(claim: Object) -> Sums[Nanos] | None:
    """Returns the amounts that a claim should be billed for, which come from its `status.running`.

    The number of claims is a metric too (`CLAIM_COUNT`). It is 1 in the result if anything is running.

    Returns None if the claim doesn't refer to an object in a cluster. Such a claim is billed for all
    of its amounts.
    """
    if not (claim["spec"].get("objectRef") or {}).get("cluster"):
        return None
    running = +sums_of(_status(claim, "running"))
    return running + Sums({CLAIM_COUNT: NANOS}) if running else running


def _observed(claim: Object) -> Sums[Nanos]:
    """Returns the amounts of a claim that are allowed to exceed a limit.

    They come from its `status.observed`.

    The number of claims is a metric too (`CLAIM_COUNT`). A claim whose spec asks for nothing is also allowed
    to exceed a limit on that number, so the result then includes 1 for this metric.
    """
    observed = sums_of(_status(claim, "observed"))
    if not sums_of(claim["spec"].get("metrics")).total():
        observed[CLAIM_COUNT] = NANOS
    return observed


def read_binding(namespace: str, record: Record) -> frozenset[str]:
    """Returns the keys of the quotas that a binding, such as a SecretBinding, lists."""
    return frozenset(
        object_key("quotas", ref.get("namespace") or namespace, ref["name"])
        for ref in record.object().get("quotas") or ()
    )


def read_selection(ledger: Record) -> frozenset[QuotaIdentity]:
    """Returns the key and uid of each quota that selects a namespace, as recorded in the namespace's ledger."""
    return frozenset((quota["key"], quota["uid"]) for quota in ledger.object()["quotas"])


def read_quota(record: Record) -> StoredQuota:
    obj = record.object()
    return StoredQuota(
        uid=obj["metadata"].get("uid", ""),
        has_total=Scope(obj["spec"]["scope"]).has_total,
        selects="namespaceSelector" in obj["spec"],
        only_warns=obj["spec"].get("action") == "Warn",
        warn_at=obj["spec"].get("warnAtPercent", DEFAULT_WARN_AT_PERCENT),
        hard=obj["spec"].get("metrics") or {},
        used=_status(obj, "used"),
        shown_hard=_status(obj, "hard"),
        near_limit=_near_limit(obj),
        budget_states=_budget_states(obj),
        charge=sums_of(record.header.charge),
        granted=_granted(record),
    )


def read_usage(record: Record) -> StoredUsage:
    obj = record.object()
    ref = obj["spec"]["quotaRef"]
    return StoredUsage(
        quota=object_key("quotas", ref["namespace"], ref["name"]),
        quota_uid=obj["spec"].get("quotaUID", ""),
        used=_status(obj, "used"),
        shown_hard=_status(obj, "hard"),
        near_limit=_near_limit(obj),
        budget_states=_budget_states(obj),
        charge=sums_of(record.header.charge),
        granted=_granted(record),
    )


def _granted(ledger: Record) -> dict[str, GrantedTerms]:
    return {
        name: GrantedTerms(sums_of(grant["metrics"]), grant["days"], hour_sums_of(grant.get("budget")))
        for name, grant in (ledger.header.grants or {}).items()
    }


def read_grant(record: Record) -> StoredGrant | None:
    """Parses the grant in a QuotaRequest. Returns None if the request isn't granted, or is being deleted."""
    obj = record.object()
    if _status(obj, "phase") != GRANTED or "deletionTimestamp" in obj["metadata"]:
        return None
    ref = obj["spec"]["quotaRef"]
    granted = _status(obj, "granted")
    quota = object_key("quotas", ref["namespace"], ref["name"])
    terms = GrantedTerms(
        sums_of(granted.get("metrics")),
        granted.get("additionalLifetimeDays", 0),
        hour_sums_of(granted.get("budget", {}).get("metrics")),
    )
    return StoredGrant(quota, "{namespace}/{name}".format_map(obj["metadata"]), terms)


def _status(obj: Object, name: str) -> Any:
    return (obj.get("status") or {}).get(name) or {}


def _budget_states(obj: Object) -> frozenset[str]:
    return frozenset(use["state"] for use in _status(obj, "budget").get("metrics", {}).values())


def _near_limit(obj: Object) -> str:
    for condition in (obj.get("status") or {}).get("conditions") or ():
        if condition["type"] == NEAR_LIMIT and condition["status"] == "True":
            return str(condition["reason"])
    return ""


def sums_of(charge: Charge | None) -> Sums[Nanos]:
    return Sums({canonical_name(metric): nanos_of(quantity) for metric, quantity in (charge or {}).items()})


def hour_sums_of(amounts: Mapping[str, str] | None) -> Sums[NanoHours]:
    """Parses the amounts of a budget or a Correction."""
    return Sums({metric: NanoHours(amount) for metric, amount in sums_of(amounts).items()})


def rate_of(charge: Sums[Nanos]) -> Sums[Nanos]:
    """Returns the amounts that are being billed, given the amounts that count against quotas (the `charge`).

    The two can differ. For example, a pending pod counts against quotas, but isn't billed. The charge stores
    the difference in extra entries whose names begin with `-` or `+`. So the entries `cpu: 4`, `-cpu: 3` and
    `+cpu: 1` give a `cpu` rate of 4 - 3 + 1 = 2.
    """
    rate: Sums[Nanos] = Sums()
    for name, nanos in charge.items():
        rate[name.lstrip("+-")] += -nanos if name.startswith("-") else nanos
    return +rate


def text_of_sums(sums: Mapping[str, int]) -> str:
    shown = (f"{metric}={text_of(nanos, format_of(metric))}" for metric, nanos in sorted(sums.items()) if nanos)
    return ",".join(shown) or "nothing"
