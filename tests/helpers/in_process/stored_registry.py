"""The registry for all kinds, with the real locks, watch cache and quota admission. Only etcd is faked."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime

from admission.attributes import Attributes
from admission.quota.evaluator import QuotaEvaluator
from apis.garden.v1beta1.register import RESOURCES, SHOOT
from quotaapi.apiserver.auth.stand_alone import UncheckedReferences
from quotaapi.apiserver.offload import ThreadOffload
from quotaapi.apiserver.pacing import Pacer
from quotaapi.apiserver.registry.metadata import new_uid, random_suffix
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.apiserver.registry.selection import extracts
from quotaapi.apiserver.registry.store import Store
from quotaapi.apiserver.registry.store_options import StoreOptions, Validate
from quotaapi.quotaserver.config import QuotaConfig
from quotaapi.quotaserver.namespace_resolver import SelectionResolver
from quotaapi.quotaserver.parts import Parts
from quotaapi.quotaserver.refusal_recorder import RefusalRecorder
from quotaapi.quotaserver.reports.sources import ReportSources
from quotaapi.quotaserver.server import computed_kinds
from storage.cache.reflector import Reflector
from storage.interface import Reader
from storage.stack import build
from tests.helpers.fakes.memory_backend import MemoryBackend
from tests.helpers.fakes.namespaces import FakeNamespaces

BILLING_LABELS = ("team", "department", "cost-center")


async def _nothing(_attributes: Attributes) -> None:
    return None


def _now() -> datetime:
    return datetime(2026, 1, 1, tzinfo=UTC)


@dataclass(frozen=True)
class StoredRegistry:
    served: Mapping[str, Rest]
    backend: MemoryBackend
    reader: Reader
    namespaces: FakeNamespaces
    resolver: SelectionResolver
    sources: ReportSources
    evaluator: QuotaEvaluator
    recorder: RefusalRecorder
    """The recorder only stores refusals when the test calls its `flush` method."""
    reflector: Reflector


@asynccontextmanager
async def a_registry(validate: Validate = _nothing) -> AsyncIterator[tuple[Mapping[str, Rest], MemoryBackend]]:
    async with a_stored_registry(validate) as registry:
        yield registry.served, registry.backend


@asynccontextmanager
async def a_stored_registry(
    validate: Validate = _nothing, clock: Callable[[], datetime] = _now
) -> AsyncIterator[StoredRegistry]:
    backend = MemoryBackend()
    stack = build(
        backend=backend,
        commit=backend.commit,
        max_operations=128,
        extracts=extracts(RESOURCES),
        monotonic=time.monotonic,
        jitter=lambda: 0.5,
    )
    namespaces = FakeNamespaces()
    parts = Parts(QuotaConfig(billing_labels=BILLING_LABELS), stack, backend, namespaces, clock)
    evaluator = parts.evaluator
    offload = ThreadOffload()
    stores = {
        resource.plural: Store(
            StoreOptions(
                resource=resource,
                reader=stack.reader,
                transactor=stack.transactor,
                mutate=_nothing,
                validate=validate,
                final_admission=evaluator,
                clock=clock,
                new_uid=new_uid,
                random_suffix=random_suffix,
                offload=offload,
            )
        )
        for resource in RESOURCES
        if resource.is_stored
    }
    sources = parts.report_sources(
        Pacer(lambda _seconds: asyncio.sleep(0)),
        restore_gaps=lambda: asyncio.sleep(0, []),  # Only etcd has the log that reveals a restore.
    )
    computed = computed_kinds(parts, sources, stores[SHOOT.plural].options, UncheckedReferences())
    served: Mapping[str, Rest] = {**stores, **computed}
    tasks = [asyncio.ensure_future(stack.reflector.run()), asyncio.ensure_future(evaluator.run())]
    try:
        assert await stack.reflector.wait_until_synced(10.0)
        yield StoredRegistry(
            served,
            backend,
            stack.reader,
            namespaces,
            parts.resolver,
            sources,
            evaluator,
            parts.refusals,
            stack.reflector,
        )
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
