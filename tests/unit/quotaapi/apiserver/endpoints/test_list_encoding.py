"""Long answers in parts."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace

import pytest

from apis.meta.encoding import codec
from apis.meta.storage.record import Record
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.response.list_encoding import (
    LongObject,
    json_parts,
    pretty_parts,
    stored_parts,
    yaml_parts,
)
from quotaapi.apiserver.offload import ThreadOffload

TEXT = "one line\nand another: 'quoted'\n\n  last"


def a_long_object(count: int, long: str) -> LongObject:
    records = [Record(f"q{n}", 1, n, codec.encode({"metadata": {"name": f"q{n}", "text": TEXT}})) for n in range(count)]
    around: Object = {"kind": "List", "metadata": {"continue": ""}, long: None}
    return LongObject(around, long, records, lambda batch: [record.object() for record in batch])


async def assert_parts_are_the_whole(obj: LongObject) -> None:
    whole = obj.around
    offload = ThreadOffload()
    if obj.records:
        whole = {**whole, obj.long: obj.make(obj.records)}

    assert b"".join([part async for part in yaml_parts(obj, offload)]) == codec.encode_yaml(whole)
    assert b"".join([part async for part in json_parts(obj, offload)]) == codec.encode(whole)
    assert b"".join([part async for part in pretty_parts(obj, offload)]) == codec.encode_pretty(whole)


@pytest.mark.parametrize("count", [0, 1, 40, 41, 200, 201, 500])
@pytest.mark.parametrize("long", ["apiVersion", "items", "zone"])
async def test_the_parts_joined_equal_the_whole(count: int, long: str) -> None:
    await assert_parts_are_the_whole(a_long_object(count, long))


@pytest.mark.parametrize(("parts", "decode"), [(pretty_parts, codec.decode_json), (yaml_parts, codec.decode_yaml)])
async def test_parts_without_indentation_fit_between_the_others(parts, decode) -> None:
    small = a_long_object(2, "items")
    nested = b'{"a":' * 30 + codec.encode([0] * 40_000) + b"}" * 30
    deep = Record("deep", 1, 0, b'{"metadata":{"name":"deep"},"spec":%b}' % nested)
    obj = replace(small, records=[*small.records, deep, *small.records])

    text = b"".join([part async for part in parts(obj, ThreadOffload())])

    assert decode(text).value["items"] == obj.make(obj.records)


async def test_a_list_of_large_objects_is_encoded_in_pieces_of_bytes() -> None:
    small = a_long_object(3, "items")
    large = [
        Record("large", 1, 1, codec.encode({"metadata": {"name": f"l{n}", "text": "x" * 300_000}})) for n in range(3)
    ]
    mixed = [*small.records, *large, *small.records]

    await assert_parts_are_the_whole(replace(small, records=mixed))


@pytest.mark.parametrize("sizes", [[], [10], [2_000] * 300, [300_000], [10, 300_000, 300_000, 10]])
async def test_a_list_of_stored_objects_has_each_with_its_version(sizes: list[int]) -> None:
    records = [Record(f"q{n}", 1, n, codec.encode({"metadata": {"name": "x" * size}})) for n, size in enumerate(sizes)]

    text = b"".join([part async for part in stored_parts(b'{"items":[', records)])

    assert codec.decode_json(text).value == {"items": [record.object() for record in records]}


async def test_other_tasks_run_between_the_rows_of_large_objects() -> None:
    steps: list[str] = []

    def make_rows(records: Sequence[Record]) -> list[Object]:
        steps.extend("row" for _ in records)
        asyncio.get_running_loop().call_soon(steps.append, "other")
        return [{} for _ in records]

    records = [Record(f"q{n}", 1, n, codec.encode({"text": "x" * 12_000})) for n in range(3)]

    async for _ in json_parts(LongObject({"kind": "Table"}, "rows", records, make_rows), ThreadOffload()):
        pass

    assert steps == ["row", "other", "row", "other", "row"]
