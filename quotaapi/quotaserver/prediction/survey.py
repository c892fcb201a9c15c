"""Makes the prediction for all Shoots, regularly and in the background.

When a total runs out depends on the Shoots of all its projects. Reading those for one project's report was tried, and
took 152 ms instead of 4 ms at 1,000 Shoots. So a report takes the totals' deadlines from the last survey. It only
predicts a namespace's own budgets if the survey is outdated for that namespace. The alerts take all their dates from
the survey, also the stored ones, so that no date is announced before it has been compared with the prediction.

A report never uses a survey that is about another budget, such as the one before a raise. It makes a new one instead.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Final

from admission.quota.model.spending import millis_of
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.common.fields import EXPIRING
from apis.garden.v1beta1.gardener.shoot import SHOOT
from apis.meta.clock import Clock
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Unavailable
from quotaapi.apiserver.pacing import pause
from quotaapi.kube.controller_loop import FIRST_RETRY_SECONDS, ControllerLoop
from quotaapi.quotaserver.garbage import collecting_rarely
from quotaapi.quotaserver.prediction.future import (
    Deletion,
    RunningBudget,
    RunningShoot,
    first_event,
    predict,
    runs_out_of,
)
from quotaapi.quotaserver.prediction.reader import PredictionReader
from quotaapi.quotaserver.prediction.sources import Ledger, Prediction, PredictionSources, Survey, Surveyed, ledger_of
from quotaapi.quotaserver.prediction.stored_dates import StoredDates
from quotaapi.quotaserver.remembered import fingerprint_of

PAUSE_SECONDS: Final = 50.0
"""Together with the survey itself, this keeps its results less than a minute old."""

FEW_OBJECTS: Final = 200
"""A survey that reads this many objects only takes a few milliseconds, so each report makes its own."""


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


def still_valid(
    sources: PredictionSources, reader: PredictionReader, namespace: str, now: datetime
) -> Prediction | None:
    """Returns the last survey's prediction for a namespace, unless it is outdated."""
    found = sources.survey.namespaces.get(namespace)
    if found is None or not _is_reusable(sources.survey, now) or millis_of(now) >= found.until:
        return None
    return found.prediction if reader.is_unchanged(found.inputs) else None


def _is_known(sources: PredictionSources, total: Record, now: datetime) -> bool:
    last = sources.survey
    return _is_reusable(last, now) and last.terms.get(total.key) == PredictionReader(sources, now).terms(total.key)


def _is_reusable(last: Survey, now: datetime) -> bool:
    return last.is_current(now) and last.object_count > FEW_OBJECTS


async def make_survey(sources: PredictionSources, now: datetime) -> None:
    """Replaces the fields of `sources.survey`. The caller holds its lock. Raises Unavailable."""
    if not sources.reader.synced:
        raise Unavailable("the watch cache has not been loaded")
    with collecting_rarely():
        await _predict_all(sources, now)


async def _predict_all(sources: PredictionSources, now: datetime) -> None:
    reader = PredictionReader(sources, now)
    # These come first, so that each of their Shoots is also part of the prediction.
    stored, deletions = await _stored_deletions(sources, reader)
    program = _Program(sources, reader)
    for namespace in await _namespaces(sources, reader):
        await program.add(namespace)
    await predict(program.shoots, now, sources.lifetime_grace)
    runs_out = {ledger: runs_out_of(budgets) for ledger, budgets in program.ledgers.items()}
    deadlines = {
        quota.key: [deadline for budget in program.ledgers[ledger] for deadline in budget.deadlines]
        for ledger, quota in program.totals.items()
    }
    namespaces = {}
    for name, (shoots, shares) in program.namespaces.items():
        prediction = Prediction(shoots, {key: runs_out[ledger] for key, ledger in shares.items()})
        until = first_event(shoots, prediction.runs_out.values(), now)
        namespaces[name] = Surveyed(prediction, reader.inputs[name], until)
        for shoot in shoots:
            # A report that predicts the namespace itself applies the totals first, so they win a tie with a share.
            quotas = reader.predicted_quotas(shoot.binding_key)
            shoot.prefer(deadline for quota in quotas for deadline in deadlines.get(quota.key, ()))
            if shoot.end and not shoot.is_terminating:
                deletions[shoot.key] = Deletion(shoot.end, shoot.binding_key)
            await pause()

    # Reports read these fields without the lock, so nothing may be awaited between them.
    last = sources.survey
    last.time = now
    last.object_count = max(reader.object_count, len(deletions))
    last.terms = {quota.key: reader.terms(quota.key) for quota in program.totals.values()}
    last.deadlines = deadlines
    last.runs_out = runs_out
    last.namespaces = namespaces
    last.deletions = deletions
    last.stored = stored
    last.has_been_made.set()


class _Program:
    """Collects the Shoots of all namespaces, and the budgets that they spend."""

    def __init__(self, sources: PredictionSources, reader: PredictionReader) -> None:
        self.shoots: list[tuple[RunningShoot, Sequence[RunningBudget]]] = []
        self.ledgers: dict[Ledger, list[RunningBudget]] = {}
        self.totals: dict[Ledger, Record] = {}
        self.namespaces: dict[str, tuple[Sequence[RunningShoot], Mapping[str, Ledger]]] = {}
        """Each namespace's Shoots, and the ledgers of its shares by the quota's key."""
        self._views = sources.views
        self._reader = reader

    async def add(self, namespace: str) -> None:
        reader = self._reader
        shoots = await reader.shoots(namespace)
        budgets = {}
        shares = {}
        for quota in reader.predicted_quotas_of(shoots):
            view = self._views.quota(quota)
            if (ledger := ledger_of(view, namespace)) not in self.ledgers:
                self.ledgers[ledger] = reader.budgets(quota, namespace)
                await pause()
            if view.scope.has_total:
                self.totals[ledger] = quota
            else:
                shares[quota.key] = ledger
            budgets[quota.key] = self.ledgers[ledger]
        self.shoots += reader.with_budgets(shoots, budgets)
        self.namespaces[namespace] = shoots, shares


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
