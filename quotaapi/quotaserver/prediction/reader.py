"""Reads the Shoots and budgets that `future.py` needs from the watch cache."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from functools import cache
from operator import is_
from typing import Final

from admission.quota.model.budget_status import expiring_metrics
from admission.quota.model.charge_targets import usage_key
from admission.quota.model.spending import millis_of, spending_of
from admission.quota.model.usage import Usage, add, decode, rate_of
from admission.quota.model.views import QuotaView
from apis.garden.storage_keys import namespace_ledger_key, object_key, resource_prefix, split_object_key
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.gardener.shoot import SHOOT
from apis.garden.v1beta1.metering.claim_owners import OWNER_INDEX, Owner
from apis.garden.v1beta1.metering.quotaclaim import QUOTA_CLAIM
from apis.garden.v1beta1.quotas.budget import WhenSpent
from apis.garden.v1beta1.quotas.quotarequest import QUOTA_REQUEST
from apis.meta.storage.record import Record
from apis.meta.types.quantity import nano_hours_of
from apis.meta.types.times import parse_rfc3339
from apis.meta.types.units import ZERO, to_nano_millis
from apis.meta.unstructured import text_at
from quotaapi.apiserver.offload import in_parts
from quotaapi.apiserver.pacing import pause
from quotaapi.quotaserver.prediction.future import End, RunningBudget, RunningShoot
from quotaapi.quotaserver.prediction.sources import Inputs, PredictionSources
from quotaapi.quotaserver.prediction.stored_dates import StoredDates, stored_dates
from quotaapi.quotaserver.remembered import fingerprint_of

_STORED_DATES_BYTES: Final = 800


class PredictionReader:
    """Reads for one report or one survey. It looks at each binding and each quota only once.

    `object_count` is the number of bindings, Shoots, claims inside them and metrics of budgets that it has read.
    `inputs` has what it has read for each namespace. It needn't list new Shoots or claims, which change the ledgers.
    Whether a stored deadline still counts only depends on those ledgers, and on its quota's terms.
    """

    def __init__(self, sources: PredictionSources, now: datetime) -> None:
        self.object_count = 0
        self.inputs = defaultdict[str, Inputs](lambda: Inputs({}, {}))
        self._sources = sources
        self._now = now
        self._read_quota = cache(sources.reader.by_key)
        self._predicted: dict[str, Sequence[Record]] = {}
        self._wanted: dict[str, frozenset[str]] = {}
        self._terms: dict[str, object] = {}

    def terms(self, quota_key: str) -> object:
        """Returns what an edit, a grant, a Correction or a renewal changes about the budget in a Quota's record."""
        if quota_key not in self._terms and (quota := self._read_quota(quota_key)):
            view = self._sources.views.quota(quota)
            renewal = view.budget.period.renewal(self._now) if view.budget else None
            corrected = (quota.header.spending or {}).get("corrected")
            self._terms[quota_key] = view.uid, view.budget, renewal, quota.header.grants, corrected
        return self._terms.get(quota_key)

    def is_unchanged(self, inputs: Inputs) -> bool:
        """Reports whether the watch cache still has the inputs of another reader."""
        current = map(self._sources.reader.by_key, inputs.records)
        has_records = all(map(is_, current, inputs.records.values(), strict=True))
        return has_records and all(self.terms(key) == terms for key, terms in inputs.terms.items())

    def stored(self, record: Record) -> StoredDates:
        """Reads a Shoot or a claim, and remembers the result, because each page of a report looks at every object."""
        fingerprint = fingerprint_of(record)
        dates: StoredDates | None = self._sources.stored_ends.get(None, record.key, fingerprint)
        if dates is None:
            dates = stored_dates(record.object())
            self._sources.stored_ends.put(None, record.key, dates, _STORED_DATES_BYTES, fingerprint)
        if dates.deadlines:
            kept = {ref: time for ref, time in dates.deadlines.items() if not self._has_budget_again(record, ref)}
            return dates._replace(deadlines=kept)
        return dates

    def stored_end(self, stored: StoredDates) -> End | None:
        """Returns an object's end without any prediction."""
        return stored.end(self._now, self._quota)

    def predicted_quotas(self, binding_key: str) -> Sequence[Record]:
        """Returns the quotas of a binding whose budgets are predicted."""
        if binding_key not in self._predicted:
            self.object_count += 1
            self._predicted[binding_key] = list(filter(self._is_predicted, self._quotas(binding_key)))
        return self._predicted[binding_key]

    def predicted_quotas_of(self, shoots: Iterable[RunningShoot]) -> Collection[Record]:
        """Returns each quota with a predicted budget that one of the Shoots spends."""
        bindings = dict.fromkeys(shoot.binding_key for shoot in shoots)
        return {quota.key: quota for binding in bindings for quota in self.predicted_quotas(binding)}.values()

    def with_budgets(
        self, shoots: Iterable[RunningShoot], by_quota: Mapping[str, Sequence[RunningBudget]]
    ) -> Iterator[tuple[RunningShoot, Sequence[RunningBudget]]]:
        """Yields each Shoot with its own budgets among those in `by_quota`, which has them by their quota's key."""
        for shoot in shoots:
            quotas = self.predicted_quotas(shoot.binding_key)
            yield shoot, [budget for quota in quotas for budget in by_quota.get(quota.key, ())]

    async def shoots(self, namespace: str) -> list[RunningShoot]:
        """Returns a namespace's Shoots with their stored ends. Raises Unavailable."""
        self._read(namespace, namespace_ledger_key(namespace))
        shoots = []
        for record in self._sources.cached(resource_prefix(SHOOT.plural, namespace)):
            self.inputs[namespace].records[record.key] = record
            stored = self.stored(record)
            shoot = RunningShoot(
                key=record.key,
                binding_key=stored.binding_key,
                end=self.stored_end(stored),
                is_terminating=stored.is_terminating,
                rate=await self._rate(record, stored),
                charged=record.header.charge or (),
                stored_deadlines=stored.deadlines,
            )
            shoots.append(shoot)
            await pause()
        return shoots

    def budgets(self, quota: Record, namespace: str) -> list[RunningBudget]:
        """Returns each metric of the budget that a namespace's Shoots spend under a quota."""
        view = self._sources.views.quota(quota)
        ledger = quota if view.scope.has_total else self._read(namespace, usage_key(namespace, *view.ref))
        if view.budget is None or ledger is None or (spending := spending_of(ledger.header)) is None:
            return []
        self.object_count += len(view.budget.limits)
        current = spending.advanced(millis_of(self._now)).for_quota(view.uid)
        grants = [
            (grant["budget"], self._grant_end(namespace, name))
            for name, grant in (ledger.header.grants or {}).items()
            if "budget" in grant
        ]
        return [
            RunningBudget(
                quota=view.ref,
                metric=limit.metric,
                period=view.budget.period,
                amount=to_nano_millis(limit.nanos),
                grants=[(to_nano_millis(nano_hours_of(more.get(limit.metric, "0"))), ends) for more, ends in grants],
                at=current.at,
                spent=current.spent(view.budget.period, limit.metric),
                rate=current.rate.get(limit.metric, ZERO),
                deletes=view.budget.when_spent is WhenSpent.EXPIRE,
            )
            for limit in view.budget.limits
        ]

    def _read(self, namespace: str, key: str) -> Record | None:
        return self.inputs[namespace].records.setdefault(key, self._sources.reader.by_key(key))

    def _has_budget_again(self, shoot: Record, ref: QuotaRef) -> bool:
        """Reports whether a budget has renewed or been raised, so that the leader is about to withdraw its deadline."""
        read = self._sources.reader.by_key
        if (quota := read(ref.key)) is None:
            return False
        view = self._sources.views.quota(quota)
        ledger = quota if view.scope.has_total else read(usage_key(split_object_key(shoot.key)[1], *ref))
        return ledger is not None and not expiring_metrics(view, ledger.header, millis_of(self._now))

    async def _rate(self, shoot: Record, stored: StoredDates) -> Usage:
        """Returns what a Shoot and the claims inside it spend per hour, of `cost` and of its budgets' metrics."""
        entries = self._entries(stored.binding_key)
        total = _decoded(shoot, entries)
        inside = self._sources.reader.by_index(QUOTA_CLAIM.plural, OWNER_INDEX, str(Owner(shoot.key, stored.uid)))
        self.object_count += 1 + len(inside)
        if inside:
            async for claims in in_parts(inside):
                for claim in claims:
                    add(total, _decoded(claim, entries))
        return rate_of(total)

    def _entries(self, binding_key: str) -> frozenset[str]:
        """Returns the entries of a charge that matter under a binding. Decoding the others would take longer."""
        if binding_key not in self._wanted:
            budgets = (self._sources.views.quota(quota).budget for quota in self.predicted_quotas(binding_key))
            metrics = {COST, *(limit.metric for budget in budgets if budget for limit in budget.limits)}
            self._wanted[binding_key] = frozenset(sign + metric for metric in metrics for sign in ("", "+", "-"))
        return self._wanted[binding_key]

    def _is_predicted(self, quota: Record) -> bool:
        return self._sources.views.quota(quota).has_prediction([SHOOT.plural])

    def _quotas(self, binding_key: str) -> Iterator[Record]:
        _, namespace, _ = split_object_key(binding_key)
        views = self._sources.views

        def read_quota(key: str) -> Record | None:
            self.inputs[namespace].terms[key] = self.terms(key)
            return self._read_quota(key)

        if binding := self._read(namespace, binding_key):
            listed = filter(None, map(read_quota, views.binding(binding).quota_keys))
            yield from (record for record in listed if not views.quota(record).selects)
        if ledger := self._read(namespace, namespace_ledger_key(namespace)):
            for selecting in views.selection(ledger).quotas:
                if (record := read_quota(selecting.key)) and views.quota(record).uid == selecting.uid:
                    yield record

    def _quota(self, key: str) -> QuotaView | None:
        record = self._sources.reader.by_key(key)
        return self._sources.views.quota(record) if record else None

    def _grant_end(self, namespace: str, name: str) -> int | None:
        request = self._read(namespace, object_key(QUOTA_REQUEST.plural, *name.split("/")))
        text = text_at(request.object(), "status", "granted", "expirationTime") if request else ""
        return millis_of(parse_rfc3339(text)) if text else None


def _decoded(record: Record, entries: frozenset[str]) -> Usage:
    charge = record.header.charge or {}
    return decode({name: charge[name] for name in entries & charge.keys()})
