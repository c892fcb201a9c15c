"""Builds the dependencies that are shared by all of the registry's `Store` objects.

As in kube-apiserver, the *registry* is the layer between the HTTP handlers and storage. It has one `Store`
for each kind, which implements create, update and the other API verbs.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass
from datetime import datetime

from admission.chain import Chain
from admission.interface import FinalAdmission
from apis.meta.resource import Resource
from quotaapi.apiserver.offload import ThreadOffload
from quotaapi.apiserver.options.config import Config
from quotaapi.apiserver.registry.metadata import new_uid, random_suffix
from quotaapi.apiserver.registry.store_options import StoreOptions
from quotaapi.apiserver.webhooks.caller import WebhookCaller
from quotaapi.apiserver.webhooks.https_client import WebhookClient
from storage.stack import Stack

_WEBHOOK_CALLS = 256
"""The maximum number of concurrent calls to one webhook.

If the in-flight limit for mutating requests is higher, that limit is used instead. For comparison, one
deletecollection request makes 32 calls at a time.
"""


@dataclass(frozen=True, slots=True)
class Registry:
    """The dependencies that every `Store` and the admission plugins need, whichever API group is served."""

    resources: Sequence[Resource]
    stack: Stack
    clock: Callable[[], datetime]
    offload: ThreadOffload
    webhooks: WebhookCaller

    def store_options(
        self, plugins: Chain, final_admission: FinalAdmission, *, for_controllers: bool = False
    ) -> Mapping[str, StoreOptions]:
        """Returns the `Store` options for each stored kind, keyed by the resource's plural name."""
        return {
            resource.plural: StoreOptions(
                resource=resource,
                reader=self.stack.reader,
                transactor=self.stack.transactor,
                mutate=plugins.mutate,
                validate=plugins.validate,
                final_admission=final_admission,
                clock=self.clock,
                new_uid=new_uid,
                random_suffix=random_suffix,
                offload=self.offload,
                for_controllers=for_controllers,
            )
            for resource in self.resources
            if resource.is_stored
        }


def build_registry(
    config: Config, resources: Sequence[Resource], stack: Stack, at_exit: AsyncExitStack, clock: Callable[[], datetime]
) -> Registry:
    """Builds the `Registry`. Its threads and webhook connections are closed by `at_exit`."""
    offload = ThreadOffload()
    webhook_client = WebhookClient()
    at_exit.callback(offload.close)
    at_exit.push_async_callback(webhook_client.close)
    max_calls = max(_WEBHOOK_CALLS, config.max_mutating_requests_inflight)
    webhooks = WebhookCaller(webhook_client, offload, max_calls)
    return Registry(resources, stack, clock, offload, webhooks)
