"""Keeps etcd from storing an object's metadata and spec again whenever its status changes.

etcd stores a whole value for every revision. That is dangerous if one user decides how large an object is, and the
server rewrites its status for everybody else's requests. Such an object can have a *base*: a second record that
contains everything but the status. `Header.base` identifies it by its length and hash.

**Only the etcd backend sees partial bodies.** When it writes a body that begins with the base that its header names,
it leaves that beginning out. When it reads one, it puts the beginning back (`storage.etcd.base_reader`). Caches,
watches, exports and `quotaapi verify` all get whole objects. Any other body is stored whole, so a writer that knows
nothing about bases can waste space, but can't lose data.

**The invariant:** at every revision, if a record's header names a base, then `base_key` contains that base. So a
transaction that sets or changes `Header.base` must also write the base.
"""

import hashlib
from typing import Final

from apis.meta.storage.keys import UNCACHED
from apis.meta.storage.record import Header, Record, encode_body
from apis.meta.values import Object

BASES: Final = f"{UNCACHED}bases/"


def base_key(key: str) -> str:
    """Returns the key of the base of the object under `key`."""
    return BASES + key


def encode_base(obj: Object) -> bytes:
    """Encodes an object without its status. Apart from the closing brace, that is how its body begins."""
    return encode_body({field: value for field, value in obj.items() if field != "status"})


def base_id(base: bytes) -> str:
    """Returns the value of `Header.base` for an encoded base, in the form `LENGTH:HASH`."""
    return f"{len(base)}:{hashlib.sha256(base).hexdigest()}"


def without_base(body: bytes, header: Header) -> bytes:
    """Returns the part of `body` that follows the header's base, or all of it if it doesn't begin with that base."""
    if header.base is None:
        return body
    end = int(header.base.partition(":")[0]) - 1
    return body[end:] if base_id(body[:end] + b"}") == header.base else body


def missing_base(record: Record) -> str | None:
    """Returns the ID of the base that was left out of a record's body, or None if the body is whole."""
    return None if record.body.startswith(b"{") else record.header.base


def with_base(rest: bytes, base: bytes) -> bytes:
    """Reverses `without_base`."""
    return base[:-1] + rest
