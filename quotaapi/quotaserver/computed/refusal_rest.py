"""Serves the list of Refusals.

The URL determines which permission the authorizer has checked. A cluster-wide list may show everything. A
list in a namespace shows only that namespace's refusals. It leaves out those from before the namespace was
created.
"""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime

from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.refusal import PARAMETERS, REFUSAL
from apis.meta.storage.record import Record, encode_body
from quotaapi.apiserver.registry import interpret, selection
from quotaapi.apiserver.registry.rest import ListQuery
from quotaapi.quotaserver.computed.bill_query import invalid, refuse_unknown
from quotaapi.quotaserver.computed.computed_rest import ComputedRest
from quotaapi.quotaserver.computed.refusal_query import refusal_query
from quotaapi.quotaserver.computed.refusal_reader import RefusalReader
from storage.interface import Page, Reader
from storage.versioner import position_of, revision_of


class RefusalRest(ComputedRest):
    def __init__(
        self, reader: Reader, refusals: RefusalReader, clock: Callable[[], datetime]
    ) -> None:
        super().__init__(REFUSAL)
        self._reader = reader
        self._refusals = refusals
        self._clock = clock

    async def list(self, namespace: str, query: ListQuery) -> Page:
        refuse_unknown(query.parameters, PARAMETERS)
        asked = refusal_query(query.parameters, self._clock(), query.continue_token)
        if namespace and asked.namespace not in ("", namespace):
            raise invalid(
                "namespace", asked.namespace, "the same as the namespace in the URL, or omitted"
            )
        try:
            version = await self._reader.current_version()
            # Some tools search every kind for a label. Refusals have no labels, so don't read any in that
            # case.
            if not query.labels.matches({}):
                return Page([], version)
            if namespace:
                own = replace(asked, namespace=namespace)
                page = await self._refusals.page_within_namespace(own)
            else:
                page = await self._refusals.page(asked)
        except interpret.LOWER_ERRORS as error:
            raise interpret.read_error(error) from error
        facts_of = selection.extract(REFUSAL)
        records = []
        for item in page.items:
            metadata = item["metadata"]
            key = object_key(REFUSAL.plural, metadata.get("namespace", ""), metadata["name"])
            if query.fields.matches(facts_of(key, item).fields):
                body = encode_body({"apiVersion": REFUSAL.api_version, "kind": REFUSAL.kind} | item)
                records.append(Record(key, revision_of(version), position_of(version), body))
        return Page(records, version, page.continue_token)
