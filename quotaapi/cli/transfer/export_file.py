"""Writes and reads the file that `quotaapi export` creates.

The file is in JSON Lines format. Between its first and its last line, it has one line for each stored record,
in key order:

    {"kind":"QuotaapiExport","format":6}
    {"key":"garden.sapcloud.io/quotas/platform/vision","header":{"charge":{"pods":"3"}},"value":{"apiVersion":...}}
    {"records":1,"sha256":"9f86d0..."}

`format` is the version of the records' storage format (see `storage.etcd.records`). The checksum covers all
preceding lines, so it reveals whether the file was truncated or modified. The file contains no export time
and no etcd revision. So two exports of the same data are identical, and can be compared with `cmp`.
"""

import hashlib
from collections.abc import Callable, Iterator
from typing import IO, Final, NamedTuple

from apis.meta.storage.record import HEADER_FIELDS, Header, Record
from apis.meta.values import Object
from storage.etcd import wire
from storage.etcd.records import FORMAT

_KIND: Final = "QuotaapiExport"

_MAX_LINE_BYTES: Final = 16 * 1024 * 1024
"""The maximum length of a line, which is far more than etcd can store under one key.

It limits memory use if the input turns out not to be an export.
"""


class InvalidExport(Exception):
    """Raised when a file is damaged, isn't an export, or was written by a newer release."""


class Summary(NamedTuple):
    """The record count and the checksum in the last line of an export."""

    records: int
    sha256: str


class ExportWriter:
    """Writes an export to a binary file. Call `add` for each record in key order, and then `finish`."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self._digest = hashlib.sha256()
        self.records = 0
        self._write(wire.encode({"kind": _KIND, "format": FORMAT}))

    def add(self, record: Record) -> None:
        key = wire.encode(record.key)
        header = wire.encode(record.header.to_fields())
        self._write(b'{"key":%b,"header":%b,"value":%b}' % (key, header, record.body))
        self.records += 1

    def finish(self) -> None:
        self._write(wire.encode(Summary(self.records, self._digest.hexdigest())._asdict()))
        self._file.flush()

    def _write(self, line: bytes) -> None:
        self._digest.update(line + b"\n")
        self._file.write(line + b"\n")


def check_export(file: IO[bytes], keep: Callable[[bytes], object] = lambda _line: None) -> Summary:
    """Validates a whole export, including its checksum, and returns its summary. Raises InvalidExport.

    It reads from the file's current position, so the file may be a pipe. It passes each record's line to `keep`.
    """
    digest = hashlib.sha256()
    lines = _lines(file)
    _, line, first = next(lines, (1, b"", {}))
    if not line:
        raise _damaged("it is empty")
    _check_first_line(first)
    digest.update(line)
    previous_key = ""
    for number, line, fields in lines:
        if "sha256" in fields:
            summary = Summary(number - 2, digest.hexdigest())
            if fields != summary._asdict():
                raise _damaged("its checksum doesn't match, so it was modified or damaged")
            if next(lines, None):
                raise _damaged(f"it continues after line {number}, which ends the export")
            return summary
        record = _record(number, fields)
        if record.key <= previous_key:
            raise _damaged(f"line {number} is repeated or out of order")
        previous_key = record.key
        digest.update(line)
        keep(line)
    raise _damaged("its last line is missing, so the export or the copy didn't finish")


def read_records(file: IO[bytes]) -> Iterator[Record]:
    """Yields the records of an export that has passed `check_export`, or of the lines it kept. Revisions are 0."""
    file.seek(0)
    for number, _, fields in _lines(file):
        if "key" in fields:
            yield _record(number, fields)


def _lines(file: IO[bytes]) -> Iterator[tuple[int, bytes, Object]]:
    """Yields the number, the bytes and the decoded content of each line."""
    for number, line in enumerate(iter(lambda: file.readline(_MAX_LINE_BYTES), b""), 1):
        try:
            fields = wire.decode(line)
        except ValueError:
            fields = None
        if not isinstance(fields, dict):
            if number > 1:
                raise _damaged(f"line {number} is damaged or incomplete")
            fields = {}  # `_check_first_line` explains that this is another type of file.
        yield number, line, fields


def _check_first_line(fields: Object) -> None:
    if fields.get("kind") != _KIND:
        raise InvalidExport(
            "its first line isn't that of a file from `quotaapi export`. If the file is compressed, "
            "decompress it first. If it is an etcd snapshot, use `quotaapi restore`"
        )
    version = fields.get("format")
    if version != FORMAT:
        advice = "Import it with the release that exported it, or a later one"
        raise InvalidExport(f"it is in format {version!r}, and this release reads format {FORMAT}. {advice}")


def _record(number: int, fields: Object) -> Record:
    match fields:
        case {"key": str(key), "header": dict(header), "value": dict(value)}:
            if key and header.keys() <= set(HEADER_FIELDS):
                return Record(key, 0, 0, wire.encode(value), Header(**header))
    raise _damaged(f"line {number} is not a valid record")


def _damaged(problem: str) -> InvalidExport:
    return InvalidExport(f"{problem}. Copy the file again from its source, or create a new export")
