"""Wires the controllers to a server, and runs them while its replica is the leader."""

import random
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace

from admission.interface import FencingToken, FinalAdmission, ObjectWrite
from apis.garden.v1beta1.register import QUOTA, QUOTA_CLAIM, QUOTA_REQUEST, QUOTA_USAGE, SHOOT
from apis.meta.storage.transaction import Committed
from quotaapi.apiserver.registry.metadata import new_uid
from quotaapi.apiserver.registry.store import Store
from quotaapi.controllers.budget_deadlines import BudgetDeadlineController
from quotaapi.controllers.budget_refresh import BudgetRefreshController
from quotaapi.controllers.claim_expiration import ClaimExpirationController
from quotaapi.controllers.claim_release import ClaimReleaseController
from quotaapi.controllers.condition_events import ConditionEvents
from quotaapi.controllers.due_events import limit_event, request_event
from quotaapi.controllers.expiration import ExpirationController
from quotaapi.controllers.garbage_collector import GarbageCollector
from quotaapi.controllers.grant_expiration import GrantExpirationController
from quotaapi.controllers.history_pruning import HistoryPruningController
from quotaapi.controllers.leader_election import Controller, LeaderElector
from quotaapi.controllers.lifetime_shortening import LifetimeController
from quotaapi.controllers.namespace_selection import NamespaceSelectionController
from quotaapi.controllers.orphaned_objects import OrphanedObjects
from quotaapi.controllers.protection import ProtectionController
from quotaapi.controllers.repricing import RepricingController
from quotaapi.controllers.request_cleanup import RequestCleanupController
from quotaapi.controllers.resync import ResyncController
from quotaapi.controllers.usage_refresh import UsageRefreshController
from quotaapi.kube.events import EventRecorder
from quotaapi.quotaserver.server import QuotaServer
from storage.etcd.leases import EtcdLeases


@dataclass(frozen=True, slots=True)
class FencedAdmission:
    """Quota admission in which every write proves that this replica is still the leader."""

    admission: FinalAdmission
    fencing_token: Callable[[], FencingToken]

    async def admit(self, write: ObjectWrite) -> Committed | None:
        """Admits and commits the write. Raises StatusError if this replica is no longer the leader."""
        return await self.admission.admit(replace(write, fencing_token=self.fencing_token()))


async def run_controllers(server: QuotaServer) -> None:
    """Takes part in leader election, and runs the controllers during each term, until cancelled."""
    stack = server.generic.storage.stack
    leader = LeaderElector(
        EtcdLeases(server.generic.storage.store),
        stack.transactor.confirm,
        name=new_uid(),
        clock=time.monotonic,
        jitter=random.random,
        unfit=lambda: stack.reflector.fault,
    )
    token, stores = leader.fencing_token, {}
    for plural, options in server.for_controllers.items():
        fenced = FencedAdmission(options.final_admission, token)
        stores[plural] = Store(replace(options, final_admission=fenced))
    deadlines = BudgetDeadlineController(
        stores[SHOOT.plural].options,
        server.evaluator,
        fencing_token=token,
        run_write=server.generic.controller_writes.run,
        clock=server.generic.clock,
        grace_seconds=server.config.lifetime_grace_seconds,
    )
    await leader.run(
        [*_quota_controllers(server, stores, token), *_other_controllers(server, stores, deadlines)]
    )


def _quota_controllers(
    server: QuotaServer, stores: Mapping[str, Store], token: Callable[[], FencingToken]
) -> Iterator[Controller]:
    """Yields the controllers that write without the registry."""
    config, etcd, evaluator = server.config, server.generic.storage.store, server.evaluator
    shoots, run_write = stores[SHOOT.plural].options, server.generic.controller_writes.run
    interval = config.resync_interval_seconds
    yield ResyncController(
        etcd, evaluator, fencing_token=token, run_write=run_write, interval_seconds=interval
    ).run
    yield HistoryPruningController(
        etcd,
        shoots.reader,
        shoots.transactor,
        fencing_token=token,
        run_write=run_write,
        clock=server.generic.clock,
    ).run
    yield UsageRefreshController(
        shoots.reader, evaluator, fencing_token=token, run_write=run_write
    ).run
    yield BudgetRefreshController(
        shoots.reader,
        evaluator,
        fencing_token=token,
        run_write=run_write,
        clock=server.generic.clock,
    ).run
    yield NamespaceSelectionController(
        shoots.reader,
        evaluator,
        server.resolver,
        server.generic.sources.namespaces,
        fencing_token=token,
        run_write=run_write,
    ).run
    yield RepricingController(
        shoots, evaluator, fencing_token=token, run_write=run_write, sweep_seconds=interval
    ).run
    yield LifetimeController(
        etcd,
        shoots,
        evaluator,
        fencing_token=token,
        run_write=run_write,
        clock=server.generic.clock,
        grace_seconds=config.lifetime_grace_seconds,
    ).run


def _other_controllers(
    server: QuotaServer, stores: Mapping[str, Store], deadlines: BudgetDeadlineController
) -> Iterator[Controller]:
    reader, run_write = server.generic.storage.stack.reader, server.generic.controller_writes.run
    recorder = None
    if (cluster := server.generic.serving.access.cluster) is None:
        # In a cluster, kube-controller-manager does this.
        yield GarbageCollector(stores, run_write).run
    else:
        recorder = EventRecorder(cluster, server.generic.clock, monotonic=time.monotonic)
        yield recorder.run
        namespaces = server.generic.serving.access.namespaces
        yield OrphanedObjects(reader, namespaces, server.config.resync_interval_seconds).run
        for kind in (QUOTA, QUOTA_USAGE):
            yield ConditionEvents(
                reader, kind.plural, limit_event, recorder, server.generic.clock
            ).run
        yield ConditionEvents(
            reader, QUOTA_REQUEST.plural, request_event, recorder, server.generic.clock
        ).run
    yield RequestCleanupController(
        stores[QUOTA_REQUEST.plural], run_write, server.generic.clock
    ).run
    yield deadlines.run
    yield ExpirationController(
        stores[SHOOT.plural], run_write, server.generic.clock, recorder, deadlines.recheck
    ).run
    yield ClaimExpirationController(stores[QUOTA_CLAIM.plural], run_write, server.generic.clock).run
    yield ClaimReleaseController(reader, stores, run_write).run
    grants = GrantExpirationController(
        stores[QUOTA_REQUEST.plural], run_write, server.generic.clock
    )
    yield grants.run
    yield ProtectionController(reader, stores, run_write, grants.end_with_quota).run
    if (delegated := server.generic.serving.delegated) and (quotas := server.resource_quotas):
        # Imported here, so that a stand-alone server does not load the kubernetes client.
        from quotaapi.controllers.resource_quota_status import ResourceQuotaStatusController

        yield ResourceQuotaStatusController(delegated.client, quotas.informer, reader).run
