"""Filters, groups and sorts the claims and Shoots in a UsageReport, and groups the objects in a bill.

Grouping and sorting have to go through all objects for every page. That is done in chunks, so that other
tasks can run in between. Only the final sort runs without a pause. An object's amounts are stored next to it,
so sorting doesn't have to decode the objects. An object is decoded when the page reaches it.

An item's *position* is its sort key, such as its namespace, resource and name. If the list is sorted by a
metric, the position also includes the item's amount. Each page continues after the position of the previous
page's last item.
"""

from collections.abc import AsyncGenerator, Sequence
from functools import partial
from operator import itemgetter
from typing import Final

from admission.charged_items import charged_item, is_within
from admission.quota.usage import decode, without_adjustments
from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.quotaclaim import evicting_quota
from apis.garden.v1beta1.usagereport import OBJECT_FIELDS
from apis.meta.storage.record import Record
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.apiserver.offload import in_parts
from quotaapi.quotaserver.computed.bill_query import ParsedGrouping
from quotaapi.quotaserver.computed.object_groups import RankedGroups, rank, ranked_groups
from quotaapi.quotaserver.computed.usage_query import Position, UsageQuery

Items = AsyncGenerator[tuple[Position, Object], None]
"""A stream of report items in order, each paired with its position."""

_FIELD_PATHS: Final = {
    name: (f"spec.{name}" if "Ref." in name else name).split(".") for name in OBJECT_FIELDS
}
"""Maps each selectable field of an item to its path in the stored object, where the references are in `spec`."""


def position_of(record: Record) -> Position:
    resource, namespace, name = split_object_key(record.key)
    return namespace, resource, name


async def objects(records: Sequence[Record], query: UsageQuery, after: Position) -> Items:
    """Yields the objects that match the query, in the requested order, starting after the position `after`."""
    placed: list[tuple[Position, Record]] = []
    async for some in in_parts(records):
        for record in some:
            place = rank(decode(record.header.charge), query.sort_by) if query.sort_by else ()
            if (position := (*place, *position_of(record))) > after:
                placed.append((position, record))
    placed.sort(key=itemgetter(0))
    positions = map(itemgetter(0), placed)
    async for some in in_parts([record for _, record in placed]):
        for record, position in zip(some, positions, strict=False):
            if item := _wanted_item(record, query):
                yield position, item


async def groups(records: Sequence[Record], query: UsageQuery) -> RankedGroups:
    """Groups the objects that match the query, and ranks the groups."""
    wanted = partial(_wanted_item, query=query)
    return await ranked_groups(records, wanted, query.group_by, query.sort_by)


async def first_groups(records: Sequence[Record], grouping: ParsedGrouping) -> Object:
    """Groups the objects in `records`, and returns the fields that list those groups in a bill's `inUse`.

    The groups are sorted by `grouping.sort_by`, and at most `grouping.limit` of them are listed.
    """
    wanted = partial(_item_within, group=grouping.within)
    ranked = await ranked_groups(records, wanted, grouping.by, grouping.sort_by)
    return ranked.first(grouping.limit)


def _item_within(record: Record, group: str) -> Object | None:
    item = charged_item(record.object(), without_adjustments(record.header.charge or {}))
    return item if is_within(item, group) else None


def _wanted_item(record: Record, query: UsageQuery) -> Object | None:
    """Returns an object's report item, or None if it doesn't match the query.

    The field selector is checked first, because that is cheaper than building the item.
    """
    obj = record.object()
    before = query.expires_before
    if not query.fields.empty:
        fields = {name: text_at(obj, *path) for name, path in _FIELD_PATHS.items()}
        fields["eviction.quota"] = evicting_quota(obj)
        if not query.fields.matches(fields):
            return None
    item = charged_item(obj, without_adjustments(record.header.charge or {}))
    if before is not None and (
        "expirationTime" not in item or parse_rfc3339(item["expirationTime"]) >= before
    ):
        return None
    return item if is_within(item, query.within) else None
