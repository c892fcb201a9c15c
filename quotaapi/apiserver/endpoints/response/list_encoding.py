"""Encodes long lists in chunks, so that the event loop can serve other requests in between.

Items are decoded into Python objects only one chunk at a time. If tens of thousands were decoded at once, the
garbage collector would block the event loop for about 50 ms while traversing them.
"""

from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass
from typing import Final

from apis.meta.encoding import codec
from apis.meta.storage.record import Record
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.response.streaming import PIECE_BYTES, Bytes
from quotaapi.apiserver.offload import ThreadOffload, in_parts

_YAML_PART_BYTES: Final = 8 * 1024
"""The chunk size for YAML responses. Encoding one chunk takes about five milliseconds."""

_STEP_BYTES: Final = 16 * 1024
"""The size of the objects that are converted before other tasks run. Their table rows take up to five milliseconds."""


@dataclass(frozen=True, slots=True)
class LongObject:
    """A response object that has one long list field, such as the `items` of a list or the `rows` of a Table.

    * `long` is the name of that field.
    * `around` is the response object, with that field left empty.
    * `records` are the stored objects to list, still encoded as JSON.
    * `make` takes a chunk of `records`, and returns the field's entries for that chunk.
    """

    around: Object
    long: str
    records: Sequence[Record]
    make: Callable[[Sequence[Record]], list[Object]]

    def rest(self) -> Object:
        return {key: value for key, value in self.around.items() if key != self.long}

    async def encoded(
        self, offload: ThreadOffload, encode: Callable[[list[Object]], bytes], part_bytes: int = PIECE_BYTES
    ) -> AsyncIterator[bytes]:
        """Yields the encoded entries of the long field, one chunk at a time.

        An object that is larger than `part_bytes` is encoded in a thread.
        """
        async for records in in_parts(self.records, max_bytes=part_bytes):
            if (size := len(records[0].body)) <= part_bytes:
                steps = in_parts(records, max_bytes=_STEP_BYTES)
                yield encode([entry async for step in steps for entry in self.make(step)])
            else:
                yield await offload.run(size, lambda part: encode(self.make(part)), records)


async def stored_parts(opening: bytes, records: Sequence[Record]) -> AsyncIterator[Bytes]:
    """Yields a list response in chunks, reusing the JSON that is stored in each record.

    `opening` is the start of the response, up to and including `"items":[`.
    """
    yield opening
    separator = b""
    async for part in in_parts(records, max_bytes=PIECE_BYTES):
        if len(part[0].body) <= PIECE_BYTES:
            yield separator + b",".join([record.json() for record in part])
        else:  # A large record has a chunk to itself, and is sent without copying.
            start, rest = part[0].json_parts()
            yield separator + start
            yield rest
        separator = b","
    yield b"]}"


async def json_parts(obj: LongObject, offload: ThreadOffload) -> AsyncIterator[bytes]:
    """Yields the object's JSON encoding in chunks."""
    if not obj.records:
        yield codec.encode(obj.around)
        return
    separator = b'%b,"%b":[' % (codec.encode(obj.rest())[:-1], obj.long.encode())
    async for items in obj.encoded(offload, codec.encode):
        yield separator + items[1:-1]
        separator = b","
    yield b"]}"


async def pretty_parts(obj: LongObject, offload: ThreadOffload) -> AsyncIterator[bytes]:
    """Yields the object's indented JSON encoding in chunks."""
    if not obj.records:
        yield codec.encode_pretty(obj.around)
        return
    opening = codec.encode_pretty(obj.rest()).removesuffix(b"}\n").rstrip()
    separator = b'%b,\n  "%b": [\n' % (opening, obj.long.encode())
    async for items in obj.encoded(offload, codec.encode_pretty):
        lines = items.removeprefix(b"[").removesuffix(b"]\n").strip(b"\n")
        # Indent by one more level. Strings contain no raw newlines, so every line can be indented.
        yield b"".join((separator, b"  ", lines.replace(b"\n", b"\n  ")))
        separator = b",\n"
    yield b"\n  ]\n}\n"


async def yaml_parts(obj: LongObject, offload: ThreadOffload) -> AsyncIterator[bytes]:
    """Yields the object's YAML encoding in chunks."""
    if not obj.records:
        yield codec.encode_yaml(obj.around)
        return
    # The encoder sorts fields, and does not indent the items of a list within an object.
    before = {key: value for key, value in obj.around.items() if key < obj.long}
    after = {key: value for key, value in obj.around.items() if key > obj.long}
    yield (codec.encode_yaml(before) if before else b"") + f"{obj.long}:\n".encode()
    async for items in obj.encoded(offload, codec.encode_yaml, _YAML_PART_BYTES):
        yield items
    if after:
        yield codec.encode_yaml(after)
