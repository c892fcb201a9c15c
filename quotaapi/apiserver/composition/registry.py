"""Wires the registry: a store for each stored kind, the admission that its writes pass, and the computed kinds."""

from collections.abc import Callable, Mapping
from contextlib import AsyncExitStack
from dataclasses import dataclass
from datetime import UTC, datetime

from admission.chain import Chain, MeasuredQuotaAdmission
from admission.charged_kinds import CHARGED_KINDS
from admission.interface import QuotaAdmission
from admission.plugins.limit_ranger import LimitRanger
from admission.quota.dependencies import Dependencies
from admission.quota.evaluator import QuotaEvaluator
from admission.quota.view_cache import ViewCache
from admission.shoots.reviewer import ShootReviewer
from apis.garden.v1beta1.register import APPLIED_QUOTA, QUOTA_REVIEW, RESOURCES, SHOOT
from quotaapi.apiserver.auth.interface import AccessControl
from quotaapi.apiserver.composition.configuration_sources import Sources
from quotaapi.apiserver.composition.storage_backend import Storage
from quotaapi.apiserver.offload import ThreadOffload
from quotaapi.apiserver.options.config import Config
from quotaapi.apiserver.registry.metadata import new_uid, random_suffix
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.apiserver.registry.store import Store
from quotaapi.apiserver.registry.store_options import StoreOptions
from quotaapi.apiserver.webhooks.caller import WebhookCaller
from quotaapi.apiserver.webhooks.https_client import WebhookClient
from quotaapi.quotaserver.admission_plugins import build_plugins
from quotaapi.quotaserver.computed.applied_quota_rest import AppliedQuotaRest
from quotaapi.quotaserver.computed.quota_review_rest import QuotaReviewRest
from quotaapi.quotaserver.computed.usage_reporter import UsageReporter
from quotaapi.quotaserver.lookups import (
    CacheReferenceIndex,
    LimitRangeTracker,
    NewestRecords,
)
from quotaapi.quotaserver.namespace_resolver import SelectionResolver
from storage.stack import Stack

_VIEWS_PER_QUOTA = 10
"""The number of decoded bindings and charge targets that are cached for each cached quota."""

_WEBHOOK_CALLS = 256
"""The limit of concurrent calls of one webhook, unless the in-flight limit is higher. A deletecollection makes 32."""


def utc_now() -> datetime:
    return datetime.now(UTC)


@dataclass(frozen=True, slots=True)
class Registry:
    """Everything between the endpoints and storage. The mappings are keyed by plural."""

    for_clients: Mapping[str, Rest]
    for_controllers: Mapping[str, StoreOptions]
    """The controllers add their fencing token to these, and make their own stores."""
    evaluator: QuotaEvaluator
    resolver: SelectionResolver
    webhooks: WebhookCaller
    offload: ThreadOffload
    usage: UsageReporter


def build_registry(
    config: Config,
    storage: Storage,
    access: AccessControl,
    sources: Sources,
    at_exit: AsyncExitStack,
    clock: Callable[[], datetime],
) -> Registry:
    """Builds the registry. `at_exit` closes its threads and its connections to webhooks."""
    stack, offload, webhook_client = storage.stack, ThreadOffload(), WebhookClient()
    at_exit.callback(offload.close)
    at_exit.push_async_callback(webhook_client.close)
    max_calls = max(_WEBHOOK_CALLS, config.max_mutating_requests_inflight)
    webhooks = WebhookCaller(webhook_client, offload, max_calls)
    newest = NewestRecords(stack.reader, stack.transactor)
    plugins = build_plugins(config, newest, access, sources, webhooks, clock)
    views = ViewCache(config.quota_cache_size * _VIEWS_PER_QUOTA)
    resolver = SelectionResolver(stack.reader, stack.transactor, sources.namespaces, views)
    dependencies = Dependencies(CacheReferenceIndex(stack.reader), resolver, clock, new_uid)
    evaluator = _quota_evaluator(config, storage, dependencies, views)
    quota = LimitRangeTracker(MeasuredQuotaAdmission(evaluator), newest)
    clients = _store_options(stack, plugins.for_clients, quota, offload, clock)
    controllers = _store_options(
        stack, plugins.for_controllers, quota, offload, clock, for_controllers=True
    )
    stores = {plural: Store(options) for plural, options in clients.items()}
    computed = computed_kinds(
        clients[SHOOT.plural],
        newest,
        dependencies,
        evaluator.views,
        max_object_bytes=config.etcd_max_request_bytes,
        limit_ranges=config.enables("LimitRanger"),
    )
    usage = UsageReporter(stack.reader, storage.store, dependencies)
    return Registry(
        {**stores, **computed}, controllers, evaluator, resolver, webhooks, offload, usage
    )


def _quota_evaluator(
    config: Config, storage: Storage, dependencies: Dependencies, views: ViewCache
) -> QuotaEvaluator:
    return QuotaEvaluator(
        storage.stack.transactor,
        dependencies,
        CHARGED_KINDS,
        workers=config.quota_workers,
        timeout_seconds=config.admission_timeout_seconds,
        max_object_bytes=config.etcd_max_request_bytes,
        views=views,
    )


def _store_options(
    stack: Stack,
    plugins: Chain,
    quota_admission: QuotaAdmission,
    offload: ThreadOffload,
    clock: Callable[[], datetime],
    *,
    for_controllers: bool = False,
) -> Mapping[str, StoreOptions]:
    return {
        resource.plural: (
            StoreOptions(
                resource=resource,
                reader=stack.reader,
                transactor=stack.transactor,
                mutate=plugins.mutate,
                validate=plugins.validate,
                quota_admission=quota_admission,
                clock=clock,
                new_uid=new_uid,
                random_suffix=random_suffix,
                offload=offload,
                for_controllers=for_controllers,
            )
        )
        for resource in RESOURCES
        if resource.is_stored
    }


def computed_kinds(
    shoots: StoreOptions,
    newest: NewestRecords,
    dependencies: Dependencies,
    views: ViewCache,
    *,
    max_object_bytes: int,
    limit_ranges: bool = True,
) -> Mapping[str, Rest]:
    """Returns the kinds that are computed for each request. The arguments are those with which Shoots are written."""
    reviewer = ShootReviewer(
        shoots.transactor, dependencies, views, max_object_bytes=max_object_bytes
    )
    bounds = LimitRanger(newest, newest, newest).bounds if limit_ranges else _unbounded
    return {
        APPLIED_QUOTA.plural: AppliedQuotaRest(shoots.reader, dependencies),
        QUOTA_REVIEW.plural: QuotaReviewRest(shoots, reviewer, bounds),
    }


async def _unbounded(_attributes: object, _shoot: object) -> None:
    return None
