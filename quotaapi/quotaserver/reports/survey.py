"""Makes the prediction for all Shoots that a budget can delete, regularly and in the background.

When a total runs out depends on the Shoots of all its projects. Reading those for one project's report was tried, and
took 152 ms instead of 4 ms at 1,000 Shoots. So a report takes the totals' deadlines from the last survey, and only
predicts its own namespaces' budgets. The alerts take all their predictions from the survey.

A report never uses a survey that is about another budget, such as the one before a raise. It makes a new one instead.
"""

import gc
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import Final

from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.gardener.shoot import SHOOT
from apis.garden.v1beta1.reports.usagereport import EndReason
from apis.meta.clock import Clock
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Unavailable
from quotaapi.apiserver.pacing import pause
from quotaapi.kube.controller_loop import FIRST_RETRY_SECONDS, ControllerLoop
from quotaapi.quotaserver.reports.prediction import RunningBudget, RunningShoot, predict
from quotaapi.quotaserver.reports.prediction_reader import PredictionReader
from quotaapi.quotaserver.reports.sources import ReportSources

PAUSE_SECONDS: Final = 50.0
"""Together with the survey itself, this keeps its results less than a minute old."""

FEW_OBJECTS: Final = 200
"""A survey of this many bindings, Shoots and claims only takes a few milliseconds, so each report makes its own."""

_MAX_AGE: Final = timedelta(minutes=2)
"""A survey only gets older than this if the clock has jumped, or the server is overloaded."""


async def keep_surveying(sources: ReportSources, clock: Clock) -> None:
    """Keeps `sources.survey` current, until it is cancelled."""

    async def reconcile(_key: str) -> float:
        if not sources.reader.synced:
            return FIRST_RETRY_SECONDS
        async with sources.survey.lock:
            with sources.pacer.pacing():
                await _survey(sources, clock())
        return PAUSE_SECONDS

    loop: ControllerLoop[str] = ControllerLoop("shoot-survey", reconcile, expected=(Unavailable,))
    loop.add("all Shoots")
    await loop.run()


async def survey_unless_known(sources: ReportSources, total: Record, now: datetime) -> bool:
    """Makes a new survey unless the last one will do for a total. Returns whether it did. Raises Unavailable.

    It waits for a survey that is under way. The API request's timeout bounds that wait.
    """
    if _is_known(sources, total, now):
        return False
    async with sources.survey.lock:
        if _is_known(sources, total, now):
            return False
        await _survey(sources, now)
    return True


def _is_known(sources: ReportSources, total: Record, now: datetime) -> bool:
    last = sources.survey
    if last.time is None or abs(now - last.time) > _MAX_AGE or last.object_count <= FEW_OBJECTS:
        return False
    return last.terms.get(total.key) == _terms(sources, total)


def _terms(sources: ReportSources, total: Record) -> object:
    """Returns what an edit, a grant or a Correction changes about a total's budget."""
    view = sources.views.quota(total)
    return view.uid, view.budget, total.header.grants, (total.header.spending or {}).get("corrected")


async def _survey(sources: ReportSources, now: datetime) -> None:
    """Replaces the fields of `sources.survey`. The caller holds its lock."""
    # A survey's objects have no cycles, but there are so many that they would set off the garbage collector. With
    # 10,000 Shoots, that held up writes for 30 ms in each survey, and for 250 ms in every tenth or so.
    gc.disable()
    try:
        await _predict_all(sources, now)
    finally:
        gc.enable()


async def _predict_all(sources: ReportSources, now: datetime) -> None:
    reader = PredictionReader(sources, now)
    totals: dict[str, tuple[Record, list[RunningBudget]]] = {}
    shoots: list[tuple[RunningShoot, Sequence[RunningBudget]]] = []
    for namespace in await _namespaces(sources, reader):
        of_namespace = await reader.shoots(namespace)
        budgets = {}
        for quota in reader.expiring_quotas_of(of_namespace):
            if not sources.views.quota(quota).scope.has_total:
                budgets[quota.key] = reader.budgets(quota, namespace)
                continue
            if quota.key not in totals:
                totals[quota.key] = (quota, reader.budgets(quota, namespace))
            budgets[quota.key] = totals[quota.key][1]
        shoots += reader.with_budgets(of_namespace, budgets)
    await predict(shoots, now, sources.lifetime_grace)
    predicted = await _predicted_times(shoot for shoot, _ in shoots)

    # Reports read these fields without the lock, so nothing may be awaited between them.
    last = sources.survey
    last.time = now
    last.object_count = reader.object_count
    last.terms = {key: _terms(sources, quota) for key, (quota, _) in totals.items()}
    last.deadlines = {
        key: [deadline for budget in budgets for deadline in budget.deadlines] for key, (_, budgets) in totals.items()
    }
    last.predicted = predicted


async def _predicted_times(shoots: Iterable[RunningShoot]) -> dict[str, list[float]]:
    """Returns the Unix times at which budgets are predicted to delete Shoots, by the key of their binding."""
    times: dict[str, list[float]] = {}
    for shoot in shoots:
        if shoot.end and shoot.end.reason is EndReason.BUDGET_RUNNING_OUT:
            times.setdefault(shoot.binding_key, []).append(shoot.end.time.timestamp())
        await pause()
    return times


async def _namespaces(sources: ReportSources, reader: PredictionReader) -> list[str]:
    """Returns the namespaces with Shoots that a budget can delete, without reading a Shoot."""
    found = set()
    for binding in sources.reader.index_values(SHOOT.plural, "binding"):
        plural, namespace, name = binding.split("/")
        if reader.expiring_quotas(object_key(plural, namespace, name)):
            found.add(namespace)
        await pause()
    return sorted(found)
