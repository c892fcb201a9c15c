"""Answers one request's questions about the future. It only reads the watch cache.

The totals come from the survey. So do a namespace's own budgets, unless the survey is outdated for that namespace.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.gardener.shoot import SHOOT
from apis.garden.v1beta1.quotas.budget_use import RunsOut, with_prediction
from apis.meta.storage.record import Record
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.apiserver.pacing import pause
from quotaapi.quotaserver.prediction.future import Deadline, End, RunningShoot, predict, runs_out_of
from quotaapi.quotaserver.prediction.reader import PredictionReader
from quotaapi.quotaserver.prediction.sources import Prediction, PredictionSources, ledger_of
from quotaapi.quotaserver.prediction.survey import still_valid, survey_unless_known


class _Total(NamedTuple):
    deadlines: Sequence[Deadline]
    runs_out: RunsOut


class _Predictor:
    def __init__(self, sources: PredictionSources, now: datetime) -> None:
        self.reader = PredictionReader(sources, now)
        self._sources = sources
        self._now = now
        self._totals: dict[str, _Total] = {}
        self._has_surveyed = False

    async def namespace(self, namespace: str) -> Prediction:
        if known := still_valid(self._sources, self.reader, namespace, self._now):
            await pause()
            return known
        shoots = await self.reader.shoots(namespace)
        shares = {}
        deadlines = {}
        for quota in self.reader.predicted_quotas_of(shoots):
            if self._sources.views.quota(quota).scope.has_total:
                deadlines[quota.key] = (await self.total(quota)).deadlines
            else:
                shares[quota.key] = self.reader.budgets(quota, namespace)
        for shoot in shoots:
            for quota in self.reader.predicted_quotas(shoot.binding_key):
                for deadline in deadlines.get(quota.key, ()):
                    shoot.shorten(deadline)
            await pause()
        if shares:
            await predict(self.reader.with_budgets(shoots, shares), self._now, self._sources.lifetime_grace)
        return Prediction(shoots, {key: runs_out_of(budgets) for key, budgets in shares.items()})

    async def total(self, quota: Record) -> _Total:
        if quota.key not in self._totals:
            # A survey covers all totals. In a small program, each of them would otherwise get one of its own.
            self._has_surveyed = self._has_surveyed or await survey_unless_known(self._sources, quota, self._now)
            survey = self._sources.survey
            ledger = ledger_of(self._sources.views.quota(quota), "")
            self._totals[quota.key] = _Total(survey.deadlines.get(quota.key, ()), survey.runs_out.get(ledger, {}))
        return self._totals[quota.key]


class Ends:
    """Says when objects will be deleted, and why. Its coroutines raise Unavailable.

    That is their stored expiration, unless a budget with `whenSpent: Expire` deletes a Shoot before then.
    """

    def __init__(self, sources: PredictionSources, now: datetime) -> None:
        self._predictor = _Predictor(sources, now)
        self._reader = self._predictor.reader
        self._surveyed = sources.survey.namespaces
        self._namespaces: set[str] = set()
        self._predicted: dict[str, RunningShoot] = {}

    def is_terminating(self, record: Record) -> bool:
        """Reports whether a Shoot or a claim is being deleted, without decoding it again."""
        return (self._predicted.get(record.key) or self._reader.stored(record)).is_terminating

    async def of(self, record: Record) -> End | None:
        """Returns the end of a Shoot or a claim, or None if it has none."""
        if record.key not in self._predicted:
            plural, namespace, _ = split_object_key(record.key)
            if plural == SHOOT.plural and namespace not in self._namespaces and self._has_prediction(record, namespace):
                self._namespaces.add(namespace)
                self._predicted |= {shoot.key: shoot for shoot in await self.shoots(namespace)}
        # The namespace isn't read at the same moment as the record, so it may lack this Shoot.
        shoot = self._predicted.get(record.key)
        return shoot.end if shoot else self._reader.stored_end(self._reader.stored(record))

    def _has_prediction(self, shoot: Record, namespace: str) -> bool:
        # Asking the survey is quicker. If it is wrong, the prediction just gives the stored ends.
        return namespace in self._surveyed or bool(
            self._reader.predicted_quotas(self._reader.stored(shoot).binding_key)
        )

    async def shoots(self, namespace: str) -> Sequence[RunningShoot]:
        """Returns a namespace's Shoots, each with its end and its rate. The caller must not modify them."""
        shoots, _ = await self._predictor.namespace(namespace)
        return shoots


class BudgetEnds:
    """Says when the budgets that Shoots spend will run out."""

    def __init__(self, sources: PredictionSources, now: datetime) -> None:
        self._views = sources.views
        self._predictor = _Predictor(sources, now)
        self._by_namespace: dict[str, Mapping[str, RunsOut]] = {}

    async def added_to(self, obj: Object, quota: Record) -> Object:
        """Returns a Quota or one of its AppliedQuotas with the budget's `prediction`, if any. Raises Unavailable."""
        status = obj.get("status", {})
        if "budget" in status and (runs_out := await self._runs_out(obj, quota)):
            return obj | {"status": status | {"budget": with_prediction(status["budget"], runs_out)}}
        return obj

    async def _runs_out(self, obj: Object, quota: Record) -> RunsOut:
        view = self._views.quota(quota)
        if view.scope.has_total:
            is_predicted = view.has_prediction(quota.header.charge or ())
            return (await self._predictor.total(quota)).runs_out if is_predicted else {}
        if not obj["status"].get(SHOOT.plural):
            return {}
        if (namespace := own_namespace(obj)) not in self._by_namespace:
            _, self._by_namespace[namespace] = await self._predictor.namespace(namespace)
        return self._by_namespace[namespace].get(quota.key, {})
