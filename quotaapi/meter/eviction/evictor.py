"""The eviction loop, which reads the budgets, gives notice to pods, and evicts the pods that are due.

`notices` explains the design.
"""

import asyncio
import logging
import math
import random
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Mapping
from datetime import UTC, datetime
from functools import partial
from typing import Final, NoReturn

from apis.garden.v1beta1.metering.meter import PODS
from apis.garden.v1beta1.metering.meter_status import is_emergency
from apis.meta import metrics
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from quotaapi.kube.errors import KubeError, KubeUnavailable
from quotaapi.kube.keys import Key
from quotaapi.kube.objects import find
from quotaapi.meter.claims.claim_format import ShownEviction
from quotaapi.meter.cluster.context import MeterContext
from quotaapi.meter.cluster.hub import directions
from quotaapi.meter.eviction import pod_api
from quotaapi.meter.eviction.budgets import ClockSkew, Spent, read_spent, read_spent_in
from quotaapi.meter.eviction.notices import Cause, Notice, Step, Target, announced_time, follow, next_step, shown
from quotaapi.meter.eviction.spenders import Spenders
from quotaapi.meter.inventory.cache import Inventory

_log = logging.getLogger(__name__)

ROUND_SECONDS: Final = 10.0
_WORK_SECONDS: Final = 30.0
"""The time after which a round stops notifying and evicting pods.

The remaining pods wait for the next round. Otherwise, a long round would delay the next read of the budgets.
"""
_IDLE_RIGHTS_SECONDS: Final = 60.0
"""The interval between checks of the meter's permissions while no quota has `whenSpent: Evict`."""
_CONCURRENT_REQUESTS: Final = 8

# Anyone can read the meter's metrics without credentials, so they don't name quotas or namespaces.
_EVICTIONS: Final = metrics.counter(
    "quotaapi_meter_evictions_total", "Number of pods that this replica has evicted because of a spent budget."
)
_OVERDUE: Final = metrics.gauge(
    "quotaapi_meter_overdue_evictions",
    "Number of pods that are still spending an exhausted budget, although their notice period and "
    "their time to stop have passed.",
)
_UNREAD: Final = metrics.gauge(
    "quotaapi_meter_unreadable_budgets",
    "Number of quotas with `whenSpent: Evict` whose budget this replica can't read or trust. No "
    "pods are evicted for them.",
)

Job = Callable[[], Awaitable[None]]


class Evictor:
    """Implements `whenSpent: Evict` in one replica of the meter.

    `switch_path` is the API path of the object on which the emergency switch is set. `suspend` takes a pod and the
    spent metric, and asks Kueue to stop the pod. It returns False if Kueue doesn't manage that pod.
    """

    def __init__(
        self,
        context: MeterContext,
        inventories: Mapping[str, Inventory],
        switch_path: str,
        monotonic: Callable[[], float],
        suspend: Callable[[Object, str], Awaitable[bool]] | None = None,
    ) -> None:
        self._context = context
        self._inventories = inventories
        self._switch_path = switch_path
        self._monotonic = monotonic
        self._suspend = suspend
        self._notices: dict[Target, Notice] = {}
        self._rights_checked = -math.inf
        self._failures: set[str] = set()
        self._logged_failures: set[str] = set()

    async def run(self) -> NoReturn:
        while True:
            try:
                await self.run_round()
            # An unexpected response or pod must not crash the process, which also answers admission reviews.
            except Exception:  # noqa: BLE001
                _log.exception("a round of evictions has failed")
            await asyncio.sleep(ROUND_SECONDS)

    async def run_round(self) -> None:
        """Runs one round. Requests that fail are logged, and the next round tries them again."""
        if self._context.settings.shoot:
            return
        self._logged_failures = self._failures
        self._failures = set()
        now = self._monotonic()
        quotas = self._context.evicting_quotas()
        await self._check_rights(now, is_needed=bool(quotas))
        if not self._context.may_evict:
            quotas = []
        budgets = await self._read_budgets(quotas)
        _UNREAD.set(len(quotas) - len(budgets))
        pods = self._inventories.get(PODS)
        # An inventory that is still loading would look as if all pods had ended.
        if pods is None or pods.fault:
            budgets = {}
        unread = set(quotas) - budgets.keys()
        spenders = Spenders(self._inventories if budgets else {})
        self._notices = follow(self._notices, _targets(budgets, spenders), unread, now)
        await self._run_jobs(self._steps(spenders, unread))
        if pods and not pods.fault and self._context.may_evict is not None:
            await self._run_jobs(self._claim_updates(pods, unread))
            self._context.is_eviction_overdue = self._overdue_by_quota(unread)
        else:
            self._context.is_eviction_overdue = None
        overdue = {target.uid for target, notice in self._notices.items() if notice.is_overdue}
        _OVERDUE.set(len(overdue))

    def _overdue_by_quota(self, unread: set[Key]) -> dict[Key, bool]:
        """Returns the quotas that may have pods to evict. A quota's value is true if an eviction is overdue."""
        evicting = {target.cause.quota for target in self._notices}
        overdue = {target.cause.quota for target, notice in self._notices.items() if notice.is_overdue}
        return {quota: quota in overdue for quota in evicting | unread}

    async def _check_rights(self, now: float, *, is_needed: bool) -> None:
        if not is_needed and now < self._rights_checked + _IDLE_RIGHTS_SECONDS:
            return
        try:
            self._context.may_evict = await pod_api.has_rights(self._context.cluster)
        except KubeUnavailable as error:
            self._failed("check the permission to evict pods", error)
            return
        except KubeError:
            self._context.may_evict = False
        self._rights_checked = now

    async def _read_budgets(self, quotas: Iterable[Key]) -> dict[Key, Mapping[str, Spent]]:
        """Returns the spent budgets by quota and namespace. Quotas that can't be read or trusted are left out."""
        budgets: dict[Key, Mapping[str, Spent]] = {}

        async def read(quota: Key) -> None:
            budgets[quota] = await read_spent(self._context, quota)

        await self._run_jobs([partial(read, quota) for quota in quotas])
        return budgets

    def _steps(self, spenders: Spenders, unread: set[Key]) -> list[Job]:
        """Returns the jobs that give notice to pods or evict them, with at most one job per pod."""
        jobs: list[Job] = []
        for notices in self._by_pod(without=unread).values():
            match next_step(notices):
                case Step.NOTIFY, target:
                    jobs.append(partial(self._notify, target))
                case Step.EVICT, target:
                    jobs.append(partial(self._evict, target, spenders))
        return jobs

    async def _notify(self, target: Target) -> None:
        notice = self._notices[target]
        given_at = self._wall_time()
        pods = self._inventories.get(PODS)
        claim = pods.claims.values.get(target.pod) if pods else None
        end = format_rfc3339(announced_time(notice, claim.eviction if claim else None, given_at))
        message = (
            f"{_spent_text(target.cause)}. This pod will be evicted at {end}, unless the budget is raised or renews "
            "before then. Save your work, or ask for more with "
            f"`kubectl quota request --quota {target.cause.quota} --budget`"
            f"{directions(self._context, target.pod.namespace)}"
        )
        event = pod_api.pod_event(target.pod, target.uid, pod_api.NOTICE, message, given_at)
        await pod_api.create_event(self._context.cluster, event)
        self._notices[target] = notice.given(self._monotonic(), given_at)

    async def _evict(self, target: Target, spenders: Spenders) -> None:
        """Evicts a pod whose notice period has ended.

        It first checks three things, without using the caches: the pod must still be spending, the emergency
        switch must be off, and the budget must still be exhausted. If any check fails, it does nothing.
        """
        context = self._context
        notice = self._notices[target]
        if (pod := await spenders.confirm(target)) is None:
            return
        switch = await find(context.cluster, self._switch_path)
        if is_emergency(switch):
            return
        spent = await read_spent_in(context, target.cause.quota, spenders.charged_in(target.pod))
        if target.cause not in spent or spent[target.cause] > notice.grace_seconds:
            return
        if self._suspend and self._monotonic() < notice.kueue_deadline:
            # Set the deadline first, so that it also passes if every attempt fails.
            self._notices[target] = notice.left_to_kueue(self._monotonic())
            if await self._suspend(pod, target.cause.metric):
                return
        if await pod_api.evict(context.cluster, pod, self._wall_time()):
            _EVICTIONS.inc()
            message = _spent_text(target.cause)
            _log.info("evicted the pod %s: %s", target.pod, message)
            self._offer_event(target.pod, target.uid, pod_api.EVICTED, f"Evicted. {message}")
        self._notices[target] = notice.carried_out()

    def _claim_updates(self, pods: Inventory, unread: set[Key]) -> list[Job]:
        """Returns the jobs that update the claims' `status.eviction` to match the current notices."""
        by_pod = self._by_pod()
        now = self._wall_time()
        jobs: list[Job] = []
        for key, claim in pods.claims.values.items():
            if not (claim.eviction or key in by_pod) or not claim.state.running:
                continue
            if (pod := pods.objects.values.get(key)) is None:
                continue
            is_terminating = bool(pod.terminating_on)
            notices = by_pod.get(key, {})
            wanted = shown(notices, claim.eviction, unread, now, is_terminating=is_terminating)
            if wanted != claim.eviction:
                is_cancelled = not notices and not is_terminating and bool(pod.price.running)
                uid = pod.version.uid if is_cancelled else ""
                jobs.append(partial(self._show, pods, key, wanted, uid))
        return jobs

    async def _show(self, pods: Inventory, pod: Key, eviction: ShownEviction | None, spared_uid: str) -> None:
        await pods.config.store.show_eviction(pod, pods.charged_in(pod), eviction)
        if spared_uid:
            message = "This pod is no longer due to be evicted because of a spent budget"
            self._offer_event(pod, spared_uid, pod_api.CANCELLED, message)

    def _by_pod(self, without: Iterable[Key] = ()) -> dict[Key, dict[Target, Notice]]:
        """Groups the notices by pod. A notice is left out if its quota is in `without`."""
        left_out = set(without)
        by_pod: defaultdict[Key, dict[Target, Notice]] = defaultdict(dict)
        for target, notice in self._notices.items():
            if target.cause.quota not in left_out:
                by_pod[target.pod][target] = notice
        return dict(by_pod)

    async def _run_jobs(self, jobs: list[Job]) -> None:
        """Runs jobs concurrently, and stops starting new ones after `_WORK_SECONDS`.

        The jobs run in random order, so that one team's failing evictions can't use up the time in every
        round.
        """
        random.shuffle(jobs)
        deadline = self._monotonic() + _WORK_SECONDS

        async def work() -> None:
            while jobs and self._monotonic() < deadline:
                try:
                    await jobs.pop()()
                except (KubeError, ClockSkew) as error:
                    self._failed("carry out whenSpent: Evict", error)

        async with asyncio.TaskGroup() as workers:
            for _ in range(min(len(jobs), _CONCURRENT_REQUESTS)):
                workers.create_task(work())

    def _failed(self, action: str, error: Exception) -> None:
        """Logs a failure, unless the same failure occurred in the previous round."""
        text = f"cannot {action}, retrying: {error}"
        if text not in self._failures and text not in self._logged_failures:
            _log.warning("%s", text)
        self._failures.add(text)

    def _offer_event(self, pod: Key, uid: str, reason: str, message: str) -> None:
        self._context.events.offer(pod_api.pod_event(pod, uid, reason, message, self._wall_time()))

    def _wall_time(self) -> datetime:
        return datetime.fromtimestamp(self._context.settings.unix_time(), UTC)


def _targets(budgets: Mapping[Key, Mapping[str, Spent]], spenders: Spenders) -> dict[Target, float]:
    """Returns the pods that are still spending from an exhausted budget.

    The result maps each `Target` (a pod and a budget) to its grace period in seconds.
    """
    spent: defaultdict[str, dict[Cause, float]] = defaultdict(dict)
    for by_namespace in budgets.values():
        for namespace, causes in by_namespace.items():
            spent[namespace].update(causes)
    return {
        Target(spender.pod, spender.uid, cause): grace_seconds
        for spender in (spenders.cached(spent) if spent else ())
        for cause, grace_seconds in spent[spenders.charged_in(spender.pod)].items()
        if cause.metric in spender.metrics
    }


def _spent_text(cause: Cause) -> str:
    return f"The {cause.metric} budget of quota {cause.quota} is spent"
