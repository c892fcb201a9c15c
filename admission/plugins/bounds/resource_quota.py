"""Enforces the object count limits in the cluster's ResourceQuotas.

In Kubernetes, the ResourceQuota plugin reserves a place for a new object in `status.used`. This server
doesn't do that. It counts its stored objects instead, once in this plugin, and again as part of the
transaction that stores the new object (`admission.quota.write_rules.object_counts`).
"""

from collections.abc import Sequence
from typing import Protocol

from admission.attributes import Attributes, CreateAttributes
from admission.claims import FOR_OBSERVATION
from admission.quota.write_rules.object_counts import COUNT_LIMITS, Count, CountLimits
from apis.garden.storage_keys import resource_prefix
from apis.meta.resource import Resource


class ResourceQuotas(Protocol):
    def limits(self, namespace: str, resource: Resource) -> Sequence[tuple[str, str]]:
        """Returns the namespace's limits on the number of objects of this resource.

        Each entry is the name of a ResourceQuota and its limit.

        Raises StatusError if the information may be outdated.
        """


class ResourceQuota:
    def __init__(self, quotas: ResourceQuotas, count: Count) -> None:
        self._quotas = quotas
        self._count = count

    async def validate(self, attributes: Attributes) -> None:
        resource = attributes.resource
        namespace = attributes.namespace
        if not isinstance(attributes, CreateAttributes) or not namespace:
            return
        if FOR_OBSERVATION in attributes.relied_on:
            return  # It must always be possible to record an object that already exists.
        if hard := self._quotas.limits(namespace, resource):
            limits = CountLimits(hard, resource_prefix(resource.plural, namespace), self._count)
            limits.check(attributes, await self._count(limits.prefix))
            attributes.relied_on[COUNT_LIMITS] = limits
