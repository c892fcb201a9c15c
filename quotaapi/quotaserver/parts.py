"""Builds the parts that quota admission, the plugins, the reports and the controllers share."""

from collections.abc import Awaitable, Callable
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING

from admission.charged_kinds import CHARGED_KINDS
from admission.enforcement.gaps import Gap
from admission.quota.dependencies import Dependencies
from admission.quota.evaluator import QuotaEvaluator
from admission.quota.model.view_cache import ViewCache
from apis.meta.clock import Clock
from quotaapi.apiserver.admission_sources.namespaces import NamespaceSource
from quotaapi.apiserver.pacing import Pacer
from quotaapi.apiserver.registry.metadata import new_uid
from quotaapi.quotaserver.bound_spending import read_bound_spending, read_month_corrections, read_record
from quotaapi.quotaserver.config import QuotaConfig
from quotaapi.quotaserver.lookups import CacheReferenceIndex, NewestRecords, PricedMetrics, terminating_shoots
from quotaapi.quotaserver.metered_clusters import MeteredClusterReader
from quotaapi.quotaserver.namespace_resolver import SelectionResolver
from quotaapi.quotaserver.refusal_recorder import RefusalRecorder
from quotaapi.quotaserver.reports.sources import ReportSources
from quotaapi.quotaserver.restore_guard import GuardedClaimKind
from quotaapi.quotaserver.scan_cache import ScanCache
from quotaapi.quotaserver.startup import Startup
from quotaapi.quotaserver.workloads.recorder import WorkloadRecorder
from storage.interface import Backend
from storage.stack import Stack

if TYPE_CHECKING:
    from quotaapi.kube.api_client import KubeClient

_VIEWS_PER_QUOTA = 10
"""The number of cached records of each type, as a multiple of `--quota-cache-size`."""


class Parts:
    """The shared parts of one server. They need neither a port nor a real etcd, and start no tasks."""

    def __init__(
        self,
        config: QuotaConfig,
        stack: Stack,
        backend: Backend,
        namespaces: NamespaceSource,
        clock: Clock,
        cluster: KubeClient | None = None,
    ) -> None:
        reader = stack.reader
        transactor = stack.transactor
        views = ViewCache(config.quota_cache_size * _VIEWS_PER_QUOTA)
        self.config = config
        self.stack = stack
        self.backend = backend
        self.namespaces = namespaces
        self.startup = Startup(clock)
        self.newest = NewestRecords(reader, transactor)
        self.scans = ScanCache(reader)
        self.resolver = SelectionResolver(reader, transactor, namespaces, views, self.scans, config.billing_labels)
        self.metered = MeteredClusterReader(reader, self.resolver, namespaces, clock, cluster)
        self.refusals = RefusalRecorder(reader, transactor, clock)
        self.workloads = WorkloadRecorder(reader, transactor, self.scans, clock)
        self.dependencies = self._dependencies()
        self.evaluator = self._evaluator(views)

    def report_sources(self, pacer: Pacer, restore_gaps: Callable[[], Awaitable[list[Gap]]]) -> ReportSources:
        """Returns new sources for the reports. A server only needs one, because it holds their queues and caches."""
        return ReportSources(
            reader=self.stack.reader,
            transactor=self.stack.transactor,
            backend=self.backend,
            namespaces=self.namespaces,
            metered=self.metered,
            views=self.scans,
            workloads=self.workloads,
            dependencies=self.dependencies,
            pacer=pacer,
            restore_gaps=restore_gaps,
            lifetime_grace=timedelta(seconds=self.config.lifetime_grace_seconds),
            billing_labels=self.config.billing_labels,
        )

    def _dependencies(self) -> Dependencies:
        return Dependencies(
            CacheReferenceIndex(self.stack.reader),
            self.resolver,
            self.startup.ledger_time,
            new_uid,
            self.config.currency,
            PricedMetrics(self.stack.reader).includes,
            max_claims=self.config.max_claims_per_namespace,
            record_refusal=self.refusals.record,
            terminating_shoots=partial(terminating_shoots, self.stack.reader),
            bound_spending=partial(read_bound_spending, self.backend),
            month_corrections=partial(read_month_corrections, self.backend),
            read=partial(read_record, self.backend),
        )

    def _evaluator(self, views: ViewCache) -> QuotaEvaluator:
        claims = GuardedClaimKind(self.stack.reflector.has_reloaded)
        return QuotaEvaluator(
            self.stack.transactor,
            self.dependencies,
            {**CHARGED_KINDS, claims.resource.plural: claims},
            workers=self.config.quota_workers,
            timeout_seconds=self.config.admission_timeout_seconds,
            max_object_bytes=self.config.etcd_max_request_bytes,
            views=views,
        )
