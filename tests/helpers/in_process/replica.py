"""One replica's write path without HTTP: evaluator, transactor and cache over a shared backend."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime

from admission.charged_kinds import CHARGED_KINDS
from admission.interface import ValidatingPlugin
from admission.quota.evaluator import QuotaEvaluator
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.register import BY_KIND, RESOURCES
from apis.meta.errors import StatusError
from apis.meta.storage.transaction import Committed, TransactionConflict
from apis.meta.values import Object
from quotaapi.apiserver.registry.selection import extracts
from quotaapi.quotaserver.config import QuotaConfig
from quotaapi.quotaserver.namespace_resolver import SelectionResolver
from quotaapi.quotaserver.parts import Parts
from storage.cached_transactor import Commit
from storage.stack import Stack, build
from tests.helpers.etcd.storage_kit import QUICK
from tests.helpers.fakes.memory_backend import MemoryBackend
from tests.helpers.fakes.namespaces import FakeNamespaces
from tests.helpers.objects import builders
from tests.helpers.objects.object_writes import object_write


class Replica:
    def __init__(self, stack: Stack, evaluator: QuotaEvaluator, resolver: SelectionResolver) -> None:
        self.resolver = resolver
        self.now = datetime(2026, 1, 1, tzinfo=UTC)
        self.stack = stack
        self.evaluator = evaluator
        self.plugins: list[ValidatingPlugin] = []

    async def write(
        self, obj: Object | None, kind: str, namespace: str, name: str, *, dry_run: bool = False
    ) -> Committed | None:
        """Lock, read, admit and store like the registry, with a retry if the object has changed."""
        key = object_key(BY_KIND[kind].plural, namespace, name)
        transactor = self.stack.transactor
        async with transactor.lock_object(key):
            while True:
                old = (await transactor.newest([key]))[key].record
                write = object_write(key, obj, old, dry_run=dry_run)
                for plugin in self.plugins:
                    await plugin.validate(write.attributes)
                try:
                    return await self.evaluator.admit(write)
                except TransactionConflict:
                    continue

    async def put(self, obj: Object, *, dry_run: bool = False) -> Committed | None:
        metadata = obj["metadata"]
        return await self.write(obj, obj["kind"], metadata.get("namespace", ""), metadata["name"], dry_run=dry_run)

    async def admits(self, obj: Object) -> bool:
        try:
            await self.put(obj)
        except StatusError as refused:
            code = refused.code
        else:
            return True
        assert code == 403
        return False


@asynccontextmanager
async def replica(
    backend: MemoryBackend,
    commit: Commit | None = None,
    namespaces: FakeNamespaces | None = None,
    **of_evaluator: object,
) -> AsyncIterator[Replica]:
    stack = build(
        backend=backend,
        commit=commit or backend.commit,
        max_operations=128,
        extracts=extracts(RESOURCES),
        monotonic=time.monotonic,
        jitter=lambda: 0.5,
        settings=QUICK,
    )
    reflecting = asyncio.ensure_future(stack.reflector.run())
    try:
        assert await stack.reflector.wait_until_synced(10.0)
        config = QuotaConfig(billing_labels=("team",))
        parts = Parts(config, stack, backend, namespaces or FakeNamespaces(), lambda: one.now)
        evaluator = QuotaEvaluator(stack.transactor, parts.dependencies, CHARGED_KINDS, **of_evaluator)  # type: ignore[arg-type]
        one: Replica = Replica(stack, evaluator, parts.resolver)
        serving = asyncio.ensure_future(evaluator.run())
        try:
            yield one
        finally:
            evaluator.close()
            await asyncio.wait_for(serving, 10)
    finally:
        reflecting.cancel()
        await asyncio.wait([reflecting])


async def prepare(one: Replica, *, cpus: str = "20", quota: str = "quota") -> None:
    await one.put(builders.a_profile())
    await one.put(builders.a_quota(name=quota, metrics={"cpu": cpus}))
    await one.put(builders.a_binding(quotas=[quota]))


def nth_shoot(number: int, **fields: object) -> Object:
    return builders.a_shoot(name=f"shoot-{number}", **fields)  # type: ignore[arg-type]
