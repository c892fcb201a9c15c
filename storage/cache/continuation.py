"""Encodes and decodes the continue tokens of paginated lists.

A token is base64 (URL alphabet, no padding) of the JSON `{"v": 1, "rv": version, "start": rest}`:
the version of all pages, and the last key of the page, without the list's prefix. It holds no
secret and grants nothing: whatever `start` says, only keys below the request's own prefix are read.
"""

import binascii
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Sequence
from dataclasses import dataclass

from apis.meta.encoding.codec import DecodeError, decode_json, encode
from apis.meta.storage.record import Record
from storage.interface import BadContinueToken

FORMAT = 1
LONGEST = 2048
"""In characters. Names and namespaces have at most 253 each."""


@dataclass(frozen=True, slots=True)
class Continuation:
    """The position in a paginated list: after the key `start_after`, at `version`."""

    version: int
    start_after: str


def write_token(prefix: str, continuation: Continuation) -> str:
    start = continuation.start_after.removeprefix(prefix)
    token = encode({"v": FORMAT, "rv": continuation.version, "start": start})
    return urlsafe_b64encode(token).rstrip(b"=").decode()


def token_after(prefix: str, version: int, records: Sequence[Record]) -> str:
    """Returns the token of the page that follows `records`."""
    return write_token(prefix, Continuation(version, records[-1].key))


def read_token(prefix: str, token: str) -> Continuation:
    """Decodes a token. Raises BadContinueToken for any that `write_token` does not produce."""
    if len(token) > LONGEST:
        raise BadContinueToken("continue key is too long")
    try:
        raw = urlsafe_b64decode(token.encode("ascii") + b"=" * (-len(token) % 4))
        fields = decode_json(raw).value
    except (UnicodeEncodeError, binascii.Error, DecodeError) as error:
        raise BadContinueToken("continue key is not valid") from error
    match fields:
        case {"v": int(form), "rv": int(version), "start": str(start)} if (
            form == FORMAT and version > 0 and start and len(fields) == len(("v", "rv", "start"))
        ):
            # int(): JSON's true matches, too; written again, it gives another token.
            continuation = Continuation(int(version), prefix + start)
        case _:
            raise BadContinueToken("continue key is not valid")
    if write_token(prefix, continuation) != token:
        raise BadContinueToken("continue key is not valid")
    return continuation
