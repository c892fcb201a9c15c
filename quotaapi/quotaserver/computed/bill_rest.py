"""Serves the list of Bills. The list contains a single Bill, which is computed from the query parameters.

The URL determines which permission the authorizer has checked. For a cluster-wide request, the Bill may show
everything. For a request in a namespace, it shows only that namespace, starting on the day the namespace was
created.
"""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime

from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.bill import BILL, PARAMETERS
from apis.meta.storage.record import Record, encode_body
from quotaapi.apiserver.registry import interpret, selection
from quotaapi.apiserver.registry.rest import ListQuery
from quotaapi.quotaserver.computed.bill_query import bill_query, invalid, refuse_unknown
from quotaapi.quotaserver.computed.biller import Biller
from quotaapi.quotaserver.computed.computed_rest import ComputedRest
from storage.interface import Page
from storage.versioner import position_of, revision_of


class BillRest(ComputedRest):
    def __init__(self, biller: Biller, clock: Callable[[], datetime]) -> None:
        super().__init__(BILL)
        self._biller = biller
        self._clock = clock

    async def list(self, namespace: str, query: ListQuery) -> Page:
        refuse_unknown(query.parameters, PARAMETERS)
        asked = bill_query(query.parameters, self._clock(), query.continue_token)
        if namespace and asked.namespace not in ("", namespace):
            raise invalid(
                "namespace", asked.namespace, "the same as the namespace in the URL, or omitted"
            )
        try:
            version = await self._biller.reader.current_version()
            # Some tools search every kind for a label. A Bill has no labels, so don't compute it in that
            # case.
            if not query.labels.matches({}):
                return Page([], version)
            if namespace:
                page = await self._biller.page_within_namespace(replace(asked, namespace=namespace))
            else:
                page = await self._biller.page(asked)
        except interpret.LOWER_ERRORS as error:
            raise interpret.read_error(error) from error
        name = f"{page.fields['from']}.{page.fields['to']}"
        metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
        bill = {"apiVersion": BILL.api_version, "kind": BILL.kind, "metadata": metadata}
        key = object_key(BILL.plural, namespace, name)
        if not query.fields.matches(selection.extract(BILL)(key, bill).fields):
            return Page([], version, page.continue_token)
        body = encode_body(bill | page.fields)
        record = Record(key, revision_of(version), position_of(version), body)
        return Page([record], version, page.continue_token)
