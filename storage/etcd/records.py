"""Encodes and decodes stored values. A value has two lines: a JSON header, and the object's JSON.

    {"v":6,"p":"007","t":"0123456789abcdef","charge":{...},"count":3,"prices":{...}}
    {"apiVersion":...}

The first 39 bytes, up to and including `t`, are the *write ID*. `t` is the ID of the etcd transaction (Txn)
that stored the value, and `p` is the write's position in that Txn. Both are only known once the Txn is
assembled, and can change if the write is sent again.

etcd's gateway needs values in base64. Because 39 is a multiple of 3, the write ID and the rest of the value
can be encoded separately and then joined. So the rest is encoded only once, however often it is sent.

`v` is the format version, a single digit. The server rejects a record that has a different format or an
unknown header field, because reading only part of it could miss a charge. A server that encounters such a
record stops serving and gives up leadership, so it doesn't delete, recount or repair anything.
"""

import secrets
from functools import lru_cache

from apis.meta.storage.record import HEADER_FIELDS, NO_HEADER, UNIQUE_HEADER_MARK, Header, Record
from storage.etcd import wire
from storage.interface import UnreadableRecord

FORMAT = 6
"""The storage format of the first release. Before you change anything that is stored, read
docs/reference/stored-format.md.
"""

_START = b'{"v":%d,"p":"' % FORMAT
_WRITE_ID = _START + b'%03d","t":"%b"'
_POSITION = slice(12, 15)
_TXN_ID = slice(22, 38)
WRITE_ID_BYTES = 39
_EMPTY_HEADER = b"}"
"""The end of a header that contains only the write ID."""

_FIELDS = frozenset({"v", "p", "t", *HEADER_FIELDS})
_LONGEST_SHARED = 2048
"""Decoded headers of up to this many bytes are cached, so that records can share them.

That is enough for about thirty machine types. Caching longer headers would take too much memory.
"""

_ZERO_ID = _WRITE_ID % (0, b"0" * 16)
_EMPTY_REST = _EMPTY_HEADER + b"\n{}"


def new_txn_id() -> bytes:
    """Returns a random ID for a Txn. Every write needs one, or a restored etcd could repeat it unnoticed."""
    return secrets.token_hex(8).encode()


def write_id(position: int, txn_id: bytes) -> bytes:
    """Returns the write ID, which forms the first 39 bytes of a stored value. `txn_id` must be 16 hex digits."""
    return _WRITE_ID % (position, txn_id)


def empty(position: int, txn_id: bytes) -> bytes:
    """Returns a value with an empty header and body, for a key that is only written to change its revision."""
    return write_id(position, txn_id) + _EMPTY_REST


def rest(header: Header, body: bytes) -> bytes:
    """Encodes a record's header and body. The write ID followed by this result makes up the stored value."""
    return b"%b\n%b" % (_header_rest(header), body)


def _header_rest(header: Header) -> bytes:
    """Encodes the part of the header line that follows the write ID."""
    if header is NO_HEADER:
        return _EMPTY_HEADER
    fields = header.to_fields()
    return b",%b" % wire.encode(fields)[1:] if fields else _EMPTY_HEADER


def txn_id_of(value: bytes) -> bytes:
    """Returns the ID of the etcd Txn that stored `value`, or empty bytes if the value isn't a valid record."""
    return value[_TXN_ID] if value.startswith(_START) else b""


def write_id_of(value: bytes) -> bytes:
    """Returns the bytes that identify the write that stored `value`, or empty bytes if it isn't a record.

    They run from the start of the value to the last digit of the Txn's ID. That is one byte less than
    `write_id` returns, so only compare the result with other results of this function.
    """
    return value[: _TXN_ID.stop] if value.startswith(_START) else b""


def decode(key: str, mod_revision: int, value: bytes) -> Record:
    """Decodes a stored value. Raises UnreadableRecord."""
    end = value.find(b"\n", WRITE_ID_BYTES)
    position = value[_POSITION]
    if end < 0 or not value.startswith(_START) or not position.isdigit():
        raise _unreadable(key, mod_revision, value)
    encoded = value[WRITE_ID_BYTES:end]
    header = NO_HEADER if encoded == _EMPTY_HEADER else _header(encoded)
    if header is None:
        what = "has a header with parts that this server does not know"
        raise UnreadableRecord(f"{key} at revision {mod_revision} {what}")
    return Record(key, mod_revision, int(position), value[end + 1 :], header)


def _header(encoded: bytes) -> Header | None:
    """Decodes a header, or returns None if it contains unknown fields.

    Such a header has to be rejected, because the unknown fields would be lost the next time the record is
    written.
    """
    may_repeat = len(encoded) <= _LONGEST_SHARED and UNIQUE_HEADER_MARK not in encoded
    return (_shared_header if may_repeat else _decode_header)(encoded)


def _decode_header(encoded: bytes) -> Header | None:
    fields = wire.decode(_ZERO_ID + encoded)
    if not fields.keys() <= _FIELDS:
        return None
    return Header(*map(fields.get, HEADER_FIELDS))


_shared_header = lru_cache(maxsize=4096)(_decode_header)
"""Decodes headers through a cache. Many objects have identical headers, and sharing them saves most of their memory."""


def _unreadable(key: str, mod_revision: int, value: bytes) -> UnreadableRecord:
    line, newline, _ = value[:4096].partition(b"\n")
    try:
        version = wire.decode(line).get("v") if newline else None
    except ValueError, AttributeError:
        version = None
    if version not in (None, FORMAT):
        what = f"is stored in format {version!r}, which this server does not know"
    else:
        what = "is not a record of this server"
    return UnreadableRecord(f"{key} at revision {mod_revision} {what}", key)
