"""Checks whether a shoot or claim would be admitted, without storing anything. This implements QuotaReviews."""

from contextlib import suppress

from admission.interface import ObjectWrite
from admission.quota.charged_kind import ChargedKind
from admission.quota.dependencies import Dependencies
from admission.quota.ledgers.balances import Balances
from admission.quota.ledgers.quota_account import QuotaAccount
from admission.quota.ledgers.spending_ledgers import idle_spending_keys
from admission.quota.model.budget_status import budget_status
from admission.quota.model.usage import left_of, shown
from admission.quota.model.view_cache import ViewCache
from admission.quota.write_rules.change import check_size
from admission.quota.write_rules.charge_path import UnresolvedError
from admission.quota.write_rules.charged_change import ChargedChange, Judgement
from admission.shoots.kind import SHOOT_KIND
from apis.meta import errors
from apis.meta.errors import StatusError
from apis.meta.storage.transaction import Snapshot, TransactionConflict
from apis.meta.storage.transactor import Transactor
from apis.meta.types.units import ZERO
from apis.meta.values import Object, valueclass

ATTEMPTS = 5
"""The maximum number of attempts to read the records for a review.

One attempt may not be enough, because a record can refer to other records that must be read too.
"""


@valueclass
class Reviewed:
    """The result of reviewing a request. `revision` is the etcd revision that the review is based on.

    `judgement` is the result of checking the request against the quotas. It is None if the shoot's charge
    cannot be computed.
    """

    revision: int
    change: ChargedChange
    balances: Balances
    judgement: Judgement | None
    refusal: StatusError | None


class ShootReviewer:
    """Decides whether quotas would admit a request, as `QuotaEvaluator` does, but stores nothing.

    It reads all records at one etcd revision, so it neither takes locks nor waits for other requests.
    """

    def __init__(
        self, transactor: Transactor, dependencies: Dependencies, views: ViewCache, *, max_object_bytes: int
    ) -> None:
        self._views = views
        self._transactor = transactor
        self._dependencies = dependencies
        self._max_object_bytes = max_object_bytes

    async def review(self, write: ObjectWrite, kind: ChargedKind = SHOOT_KIND) -> Reviewed:
        """Checks a request against the quotas without committing it.

        A refusal is returned as part of the result. Other errors are raised, as in `FinalAdmission.admit`.
        """
        change = ChargedChange(write, kind, self._views)
        check_size(write, change.size_bytes, self._max_object_bytes)
        path = change.path
        namespaces = self._dependencies.namespaces
        for attempt in range(ATTEMPTS):
            path.resolution = await namespaces.for_write(path.namespace, creates=path.creates, again=attempt > 0)
            with suppress(UnresolvedError):
                return await self._judge(change, write)
        raise UnresolvedError(f"the quotas that select namespace {path.namespace}")

    async def _judge(self, change: ChargedChange, write: ObjectWrite) -> Reviewed:
        revision, snapshots = await self._read(change, write)
        balances = Balances(snapshots, self._views, self._dependencies)
        if change.path.resolution is not None:
            # With the newest selectors, the review only starts over for an edit that affects this namespace.
            balances.selectors = await self._dependencies.namespaces.selectors()
        try:
            judgement = change.judge(balances)
        except UnresolvedError:
            raise
        except StatusError as invalid:
            return Reviewed(revision, change, balances, None, invalid)
        return Reviewed(revision, change, balances, judgement, judgement.error(write.attributes, self._dependencies))

    async def _read(self, change: ChargedChange, write: ObjectWrite) -> tuple[int, dict[str, Snapshot]]:
        known: dict[str, Snapshot] = {}
        keys = change.path.required_keys(known)
        while keys.missing:
            known.update(await self._transactor.newest(keys.missing))
            keys = change.path.required_keys(known)
        needed = {write.key, *keys.keys}
        stored = Snapshot(write.key, write.stored)
        for _ in range(ATTEMPTS):
            revision, snapshots = await self._transactor.read([*needed, *idle_spending_keys(needed)])
            if snapshots[write.key].mod_revision != stored.mod_revision:
                raise TransactionConflict({write.key: snapshots[write.key]}, revision)
            keys = change.path.required_keys(snapshots)
            if not keys.missing and keys.keys <= needed:
                return revision, snapshots
            needed |= keys.keys | keys.missing
        raise errors.timeout("the quotas kept changing", 1)


def quota_figures(judgement: Judgement) -> list[Object]:
    """Builds a QuotaReview's `status.quotas`, which shows how the request would affect each quota.

    The entries are sorted by namespace and name.
    """
    accounts = sorted(judgement.accounts, key=lambda account: account.quota.ref)
    return [
        {
            "namespace": account.quota.namespace,
            "name": account.quota.name,
            "scope": account.quota.scope.value,
            "metrics": _metrics(account, judgement),
            **_budget(account, judgement),
        }
        for account in accounts
    ]


def _budget(account: QuotaAccount, judgement: Judgement) -> Object:
    if (budget := account.budget) is None:
        return {}
    spending = account.spending_with(judgement.added)
    return {"budget": budget_status(budget, spending, account.quota.warn_at)}


def _metrics(account: QuotaAccount, judgement: Judgement) -> Object:
    limits = account.limits
    used = account.used
    added = judgement.added
    after = {limit.metric: used.get(limit.metric, ZERO) + added.get(limit.metric, ZERO) for limit in limits}
    columns = {
        "requested": shown(limits, judgement.asked),
        "used": shown(limits, used),
        "hard": account.hard,
        "left": shown(limits, left_of(limits, used)),
        "after": shown(limits, after),
    }
    return {limit.shown: {name: amounts[limit.shown] for name, amounts in columns.items()} for limit in limits}
