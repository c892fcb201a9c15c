"""Filters, groups and sorts the charged objects of a UsageReport, and groups those of a bill.

Groups and sorted lists need all objects for each page. That takes linear time, in parts between which other tasks
run; only the final sort does not yield. Sorting reads the charges in the headers, so it decodes only the objects that
it comes to. An item's amount is part of its position, so a sorted list is continued like any other.
"""

from collections import Counter, defaultdict
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from functools import partial
from operator import itemgetter
from typing import Final

from admission.charged_items import charged_item
from admission.quota.usage import Usage, add, decode, encode, without_adjustments
from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.metric_names import measured
from apis.garden.v1beta1.usagereport import CREATOR, LABEL_PREFIX, OBJECT_FIELDS, WORKLOAD
from apis.meta.storage.record import Record
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.apiserver.offload import in_parts
from quotaapi.quotaserver.computed.bill_query import ObjectGrouping
from quotaapi.quotaserver.computed.usage_query import Position, UsageQuery

Items = AsyncGenerator[tuple[Position, Object], None]
"""Items in order, each with its position."""

_FIELD_PATHS: Final = {
    name: (f"spec.{name}" if "Ref." in name else name).split(".") for name in OBJECT_FIELDS
}
"""Where a stored object has the fields of its item. The references are in its spec."""

_RANK_DIGITS: Final = 48
"""Enough for the nanos of any sum."""


def position_of(record: Record) -> Position:
    resource, namespace, name = split_object_key(record.key)
    return namespace, resource, name


async def objects(records: Sequence[Record], query: UsageQuery, after: Position) -> Items:
    """Yields the objects that the query asks for, in its order."""
    placed: list[tuple[Position, Record]] = []
    async for some in in_parts(records):
        for record in some:
            rank = _rank(decode(record.header.charge), query.sort_by) if query.sort_by else ()
            if (position := (*rank, *position_of(record))) > after:
                placed.append((position, record))
    placed.sort(key=itemgetter(0))
    positions = map(itemgetter(0), placed)
    async for some in in_parts([record for _, record in placed]):
        for record, position in zip(some, positions, strict=False):
            if item := _wanted_item(record, query):
                yield position, item


def groups(records: Sequence[Record], query: UsageQuery, after: Position) -> Items:
    """Yields the sums of the objects that the query asks for, in its order."""
    wanted = partial(_wanted_item, query=query)
    return _groups(records, wanted, query.group_by, query.sort_by, after)


async def first_groups(records: Sequence[Record], grouping: ObjectGrouping) -> list[Object]:
    """Returns the sums of all the objects, up to the grouping's limit."""
    found = []
    async with aclosing(_groups(records, _item, grouping.by, grouping.sort_by, ())) as items:
        async for _, group in items:
            found.append(group)
            if len(found) == grouping.limit:
                break
    return found


async def _groups(
    records: Sequence[Record],
    item_of: Callable[[Record], Object | None],
    group_by: str,
    sort_by: str,
    after: Position,
) -> Items:
    counts = Counter[str]()
    sums = defaultdict[str, Usage](dict)
    async for some in in_parts(records):
        for record in some:
            if item := item_of(record):
                name = _group_of(item, group_by)
                counts[name] += 1
                add(sums[name], decode(item["charged"]))
    placed = (((*_rank(sums[it], sort_by), *it.split("/")), it) for it in sums)
    for position, name in sorted(each for each in placed if each[0] > after):
        group = {"name": name, "count": counts[name], "charged": encode(sums[name])}
        yield position, group


def _rank(usage: Usage, sort_by: str) -> Position:
    """Returns a text by which larger amounts sort first, or nothing if `sort_by` is empty."""
    if not sort_by:
        return ()
    return (str(10**_RANK_DIGITS - 1 - measured(usage, sort_by)).zfill(_RANK_DIGITS),)


def _group_of(item: Object, group_by: str) -> str:
    if group_by == CREATOR:
        return text_at(item, "createdBy")
    if group_by != WORKLOAD:
        return text_at(item, "objectRef", "labels", group_by.removeprefix(LABEL_PREFIX))
    if not (workload := text_at(item, "objectRef", "workload")):
        return ""
    project = item["metadata"]["namespace"]
    namespace = text_at(item, "objectRef", "namespace")
    inside = text_at(item, "shootRef", "name"), "" if namespace == project else namespace
    return "/".join(filter(None, (project, *inside, workload)))


def _item(record: Record) -> Object:
    return charged_item(record.object(), without_adjustments(record.header.charge or {}))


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
    return item
