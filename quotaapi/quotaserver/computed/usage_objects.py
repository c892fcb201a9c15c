"""Filters, groups and sorts the charged objects of a UsageReport, and groups those of a bill.

Groups and sorted lists need all objects for each page. That takes linear time, in parts between which other tasks
run; only the final sort does not yield. Sorting reads the charges in the headers, so it decodes only the objects that
it comes to. An item's amount is part of its position, so a sorted list is continued like any other.
"""

from collections.abc import AsyncGenerator, Sequence
from functools import partial
from operator import itemgetter
from typing import Final

from admission.charged_items import charged_item, is_within
from admission.quota.usage import decode, without_adjustments
from apis.garden.storage_keys import split_object_key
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
"""Items in order, each with its position."""

_FIELD_PATHS: Final = {
    name: (f"spec.{name}" if "Ref." in name else name).split(".") for name in OBJECT_FIELDS
} | {"eviction.quota": ["status", "eviction", "quota"]}
"""Where a stored object has the fields of its item. The references are in its spec."""


def position_of(record: Record) -> Position:
    resource, namespace, name = split_object_key(record.key)
    return namespace, resource, name


async def objects(records: Sequence[Record], query: UsageQuery, after: Position) -> Items:
    """Yields the objects that the query asks for, in its order."""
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
    """Adds up the objects that the query asks for."""
    wanted = partial(_wanted_item, query=query)
    return await ranked_groups(records, wanted, query.group_by, query.sort_by)


async def first_groups(records: Sequence[Record], grouping: ParsedGrouping) -> Object:
    """Adds up all the objects, and returns the fields of a bill's `inUse` that describe their groups."""
    wanted = partial(_item_within, group=grouping.within)
    ranked = await ranked_groups(records, wanted, grouping.by, grouping.sort_by)
    return ranked.first(grouping.limit)


def _item_within(record: Record, group: str) -> Object | None:
    item = charged_item(record.object(), without_adjustments(record.header.charge or {}))
    return item if is_within(item, group) else None


def _wanted_item(record: Record, query: UsageQuery) -> Object | None:
    """Returns an object's item, or None if the query leaves it out. Selecting costs less, so it comes first."""
    obj = record.object()
    before = query.expires_before
    if not query.fields.empty:
        fields = {name: text_at(obj, *path) for name, path in _FIELD_PATHS.items()}
        if not query.fields.matches(fields):
            return None
    item = charged_item(obj, without_adjustments(record.header.charge or {}))
    if before is not None and ("expires" not in item or parse_rfc3339(item["expires"]) >= before):
        return None
    return item if is_within(item, query.within) else None
