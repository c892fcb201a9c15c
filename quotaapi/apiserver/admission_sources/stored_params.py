"""Provides admission policies with parameter objects (params) that this server stores itself.

These params are read from the local watch cache, because reading them through kube-apiserver would make the
server watch itself.
"""

from collections.abc import Iterable, Mapping

from admission.parsed_records import ParsedRecords
from admission.policy.registration.configuration_source import Changed, ConfigurationSource, ParamKind, Params
from apis.meta.resource import Resource
from apis.meta.storage.keys import resource_prefix
from apis.meta.values import Object
from storage.interface import ListOptions, Reader


def stored_kinds(resources: Iterable[Resource]) -> Mapping[ParamKind, Resource]:
    return {ParamKind(resource.api_version, resource.kind): resource for resource in resources if resource.is_stored}


class WithStoredParams:
    """A ConfigurationSource that serves params of this server's own kinds.

    It delegates everything else to `source`.
    """

    def __init__(self, source: ConfigurationSource, reader: Reader, resources: Iterable[Resource]) -> None:
        self._stored = stored_kinds(resources)
        self._source = source
        self._reader = reader
        self._objects: ParsedRecords[Object] = ParsedRecords(lambda obj: obj)

    def follow(self, kind: str, changed: Changed) -> None:
        self._source.follow(kind, changed)

    async def params(self, kind: ParamKind, namespace: str) -> Params:
        resource = self._stored.get(kind)
        if resource is None:
            return await self._source.params(kind, namespace)
        if resource.namespaced and not namespace:
            return Params((), namespaced=True)
        prefix = resource_prefix(resource.group, resource.plural, namespace if resource.namespaced else "")
        records = self._reader.cached(prefix)
        if records is None:
            records = (await self._reader.list(prefix, ListOptions())).records
        return Params([self._objects.of_record(record) for record in records], resource.namespaced)
