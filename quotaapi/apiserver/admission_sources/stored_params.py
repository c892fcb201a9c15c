"""Serves policy params of this server's own kinds, such as CloudProfile, from the watch cache.

If it read them through kube-apiserver, the server would watch itself.
"""

from admission.parsed_records import ParsedRecords
from admission.policy.registration.configuration_source import (
    Changed,
    ConfigurationSource,
    ParamKind,
    Params,
)
from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.register import BY_KIND
from apis.meta.resource import Resource
from apis.meta.values import Object
from storage.interface import ListOptions, Reader


def stored_resource(kind: ParamKind) -> Resource | None:
    resource = BY_KIND.get(kind.kind)
    if resource is not None and resource.api_version == kind.api_version and resource.is_stored:
        return resource
    return None


class WithStoredParams:
    """A ConfigurationSource that serves params of stored kinds, and delegates everything else."""

    def __init__(self, source: ConfigurationSource, reader: Reader) -> None:
        self._source = source
        self._reader = reader
        self._objects: ParsedRecords[Object] = ParsedRecords(lambda obj: obj)

    def follow(self, kind: str, changed: Changed) -> None:
        self._source.follow(kind, changed)

    async def params(self, kind: ParamKind, namespace: str) -> Params:
        resource = stored_resource(kind)
        if resource is None:
            return await self._source.params(kind, namespace)
        if resource.namespaced and not namespace:
            return Params((), namespaced=True)
        prefix = resource_prefix(resource.plural, namespace if resource.namespaced else "")
        records = self._reader.cached(prefix)
        if records is None:
            records = (await self._reader.list(prefix, ListOptions())).records
        return Params([self._objects.of_record(each) for each in records], resource.namespaced)
