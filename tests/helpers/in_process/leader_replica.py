"""A server replica that is the leader on an in-memory etcd, with helpers to corrupt and verify the stored data."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

from admission.interface import FencingToken
from apis.garden.v1beta1.gardener.shoot import SHOOT
from apis.meta.storage.record import Header
from apis.meta.storage.transaction import Committed, Delete, Put, Transaction
from quotaapi.apiserver.registry.store import Store
from quotaapi.cli.verify.revisions import RevisionRange, verify
from quotaapi.cli.verify.stored_objects import LedgerViolation
from quotaapi.cli.verify.verifier import Verifier
from quotaapi.controllers.runtime.context import ControllerContext, WriteRunner
from quotaapi.controllers.runtime.leader_election import KEY
from tests.helpers.fakes.memory_backend import MemoryBackend
from tests.helpers.fakes.namespaces import FakeNamespaces
from tests.helpers.in_process.controllers import context_of, directly
from tests.helpers.in_process.registry_rig import Rig
from tests.helpers.in_process.replica import Replica, replica
from tests.helpers.objects import builders

QUOTA = "garden.sapcloud.io/quotas/garden-trial/quota"
USAGE = "garden.sapcloud.io/quotausages/garden-dev/garden-trial.quota"
LEDGER = ".ledger/bindings/crosssecretbindings/garden-dev/binding"
REFERENCES = ".ledger/quotas/garden-trial/quota"


class LeaderReplica:
    """The leading replica. It starts with a quota of 1000 CPUs, a binding to that quota, and the CloudProfile "aws"."""

    def __init__(
        self, backend: MemoryBackend, one: Replica, fencing_token: FencingToken, namespaces: FakeNamespaces
    ) -> None:
        self.namespaces = namespaces
        self.backend = backend
        self.one = one
        self.granted = fencing_token
        self.shoots = replace(Rig(SHOOT).store.options, reader=one.stack.reader, transactor=one.stack.transactor)

    def fencing_token(self) -> FencingToken:
        return self.granted

    def context(self, run_write: WriteRunner = directly) -> ControllerContext:
        """Returns a context for controllers, which uses the replica's clock."""
        shoots = Store(replace(self.shoots, final_admission=self.one.evaluator))
        return replace(
            context_of({SHOOT.plural: shoots}, clock=lambda: self.one.now, run_write=run_write),
            backend=self.backend,
            evaluator=self.one.evaluator,
            resolver=self.one.resolver,
            fencing_token=self.fencing_token,
        )

    async def depose(self) -> None:
        """Simulates another replica becoming the leader without this one noticing."""
        await self.overwrite(Put(KEY, b"{}"))

    async def overwrite(self, write: Put | Delete) -> Committed:
        """Writes directly to etcd, and waits until the replica's cache has seen the write."""
        _, seen = await self.backend.read([write.key])
        committed = await self.backend.commit(Transaction({write.key: seen[write.key].mod_revision}, [write]))
        await self.one.stack.reflector.wait_for_revision(committed.revision, 5)
        return committed

    async def corrupt(self, key: str, header: Header) -> None:
        """Corrupts a ledger by replacing its header."""
        _, seen = await self.backend.read([key])
        record = seen[key].record
        await self.overwrite(Put(key, record.body if record is not None else b"{}", header))

    async def charge(self, key: str) -> dict[str, str]:
        _, seen = await self.backend.read([key])
        record = seen[key].record
        return dict(record.header.charge or {}) if record is not None else {}

    async def violations(self, *, first: int = 0, check_limits: bool = False) -> list[LedgerViolation]:
        """Verifies all revisions since `first`, or only the newest by default, and returns the violations found."""
        found: list[LedgerViolation] = []
        span = RevisionRange(first or self.backend.revision, self.backend.revision)
        await verify(self.backend, span, Verifier(check_limits=check_limits), found.append)
        return found


@asynccontextmanager
async def leader_replica() -> AsyncIterator[LeaderReplica]:
    backend = MemoryBackend()
    namespaces = FakeNamespaces()
    async with replica(backend, namespaces=namespaces) as one:
        await one.put(builders.a_profile())
        await one.put(builders.a_quota(metrics={"cpu": "1000"}))
        await one.put(builders.a_binding(quotas=["quota"]))
        taken = await backend.commit(Transaction({KEY: 0}, [Put(KEY, b"{}")]))
        assert await one.stack.transactor.confirm({KEY: taken.revision})
        yield LeaderReplica(backend, one, FencingToken(KEY, taken.revision), namespaces)
