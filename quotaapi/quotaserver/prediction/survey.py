"""Makes the prediction for all Shoots, regularly and in the background.

When a total runs out depends on the Shoots of all its projects. Reading those for one project's report was tried, and
took 152 ms instead of 4 ms at 1,000 Shoots. So a report takes the totals' deadlines from the last survey, and only
predicts its own namespaces' budgets. The alerts take all their dates from the survey, also the stored ones, so
that no date is announced before it has been compared with the prediction.

A report never uses a survey that is about another budget, such as the one before a raise. It makes a new one instead.
"""

import gc
from collections.abc import Sequence
from datetime import datetime
from typing import Final

from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.common.fields import EXPIRING
from apis.garden.v1beta1.gardener.shoot import SHOOT
from apis.meta.clock import Clock
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Unavailable
from quotaapi.apiserver.pacing import pause
from quotaapi.kube.controller_loop import FIRST_RETRY_SECONDS, ControllerLoop
from quotaapi.quotaserver.prediction.future import Deletion, RunningBudget, RunningShoot, predict, runs_out_of
from quotaapi.quotaserver.prediction.reader import PredictionReader
from quotaapi.quotaserver.prediction.sources import Ledger, PredictionSources, ledger_of
from quotaapi.quotaserver.prediction.stored_dates import StoredDates
from quotaapi.quotaserver.remembered import fingerprint_of

PAUSE_SECONDS: Final = 50.0
"""Together with the survey itself, this keeps its results less than a minute old."""

FEW_OBJECTS: Final = 200
"""A survey of this many bindings, Shoots and claims only takes a few milliseconds, so each report makes its own."""


async def keep_surveying(sources: PredictionSources, clock: Clock) -> None:
    """Keeps `sources.survey` current, until it is cancelled."""

    async def reconcile(_key: str) -> float:
        if not sources.reader.synced:
            return FIRST_RETRY_SECONDS
        async with sources.survey.lock:
            with sources.pacer.pacing():
                await make_survey(sources, clock())
        return PAUSE_SECONDS

    loop: ControllerLoop[str] = ControllerLoop("shoot-survey", reconcile, expected=(Unavailable,))
    loop.add("all Shoots")
    await loop.run()


async def survey_unless_known(sources: PredictionSources, total: Record, now: datetime) -> bool:
    """Makes a new survey unless the last one will do for a total. Returns whether it did. Raises Unavailable.

    It waits for a survey that is under way. The API request's timeout bounds that wait.
    """
    if _is_known(sources, total, now):
        return False
    async with sources.survey.lock:
        if _is_known(sources, total, now):
            return False
        await make_survey(sources, now)
    return True


def _is_known(sources: PredictionSources, total: Record, now: datetime) -> bool:
    last = sources.survey
    if not last.is_current(now) or last.object_count <= FEW_OBJECTS:
        return False
    return last.terms.get(total.key) == _terms(sources, total, now)


def _terms(sources: PredictionSources, total: Record, now: datetime) -> object:
    """Returns what an edit, a grant, a Correction or a renewal changes about a total's budget."""
    view = sources.views.quota(total)
    renewal = view.budget.period.renewal(now) if view.budget else None
    return view.uid, view.budget, renewal, total.header.grants, (total.header.spending or {}).get("corrected")


async def make_survey(sources: PredictionSources, now: datetime) -> None:
    """Replaces the fields of `sources.survey`. The caller holds its lock. Raises Unavailable."""
    if not sources.reader.synced:
        raise Unavailable("the watch cache has not been loaded")
    # A survey's objects have no cycles, but there are so many that they would set off the garbage collector. With
    # 10,000 Shoots, that held up writes for 30 ms in each survey, and for 250 ms in every tenth or so.
    gc.disable()
    try:
        await _predict_all(sources, now)
    finally:
        gc.enable()


async def _predict_all(sources: PredictionSources, now: datetime) -> None:
    reader = PredictionReader(sources, now)
    # These come first, so that each of their Shoots is also part of the prediction.
    stored, deletions = await _stored_deletions(sources, reader)
    totals: dict[Ledger, Record] = {}
    ledgers: dict[Ledger, list[RunningBudget]] = {}
    shoots: list[tuple[RunningShoot, Sequence[RunningBudget]]] = []
    for namespace in await _namespaces(sources, reader):
        of_namespace = await reader.shoots(namespace)
        budgets = {}
        for quota in reader.predicted_quotas_of(of_namespace):
            view = sources.views.quota(quota)
            if (ledger := ledger_of(view, namespace)) not in ledgers:
                ledgers[ledger] = reader.budgets(quota, namespace)
                if view.scope.has_total:
                    totals[ledger] = quota
            budgets[quota.key] = ledgers[ledger]
        shoots += reader.with_budgets(of_namespace, budgets)
    await predict(shoots, now, sources.lifetime_grace)
    for shoot, _ in shoots:
        if shoot.end and not shoot.is_terminating:
            deletions[shoot.key] = Deletion(shoot.end, shoot.binding_key)
        await pause()

    # Reports read these fields without the lock, so nothing may be awaited between them.
    last = sources.survey
    last.time = now
    last.object_count = max(reader.object_count, len(deletions))
    last.terms = {quota.key: _terms(sources, quota, now) for quota in totals.values()}
    last.deadlines = {
        quota.key: [deadline for budget in ledgers[ledger] for deadline in budget.deadlines]
        for ledger, quota in totals.items()
    }
    last.runs_out = {ledger: runs_out_of(budgets) for ledger, budgets in ledgers.items()}
    last.deletions = deletions
    last.stored = stored


async def _stored_deletions(
    sources: PredictionSources, reader: PredictionReader
) -> tuple[dict[int, StoredDates], dict[str, Deletion]]:
    dates = {}
    deletions = {}
    for record in sources.reader.by_index(SHOOT.plural, EXPIRING, EXPIRING):
        stored = dates[fingerprint_of(record)] = reader.stored(record)
        if not stored.is_terminating and (end := reader.stored_end(stored)):
            deletions[record.key] = Deletion(end, stored.binding_key)
        await pause()
    return dates, deletions


async def _namespaces(sources: PredictionSources, reader: PredictionReader) -> list[str]:
    """Returns the namespaces with Shoots under a predicted budget, without reading a Shoot."""
    found = set()
    for binding in sources.reader.index_values(SHOOT.plural, "binding"):
        plural, namespace, name = binding.split("/")
        if reader.predicted_quotas(object_key(plural, namespace, name)):
            found.add(namespace)
        await pause()
    return sorted(found)
