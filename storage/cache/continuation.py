"""Encodes and decodes the continue tokens of paginated lists.

A token is the JSON `{"v": 1, "rv": version, "start": rest}` in unpadded, URL-safe base64. `rv` is the
resourceVersion that all pages share. `start` is the last key of the previous page, with the list's prefix
removed. A token isn't secret and grants no access. Whatever `start` contains, the server reads only keys
under the request's own prefix.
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
"""The maximum length of a token, in characters. Names and namespaces have at most 253 characters each."""


@dataclass(frozen=True, slots=True)
class Continuation:
    """The point at which a paginated list continues.

    The next page starts after the key `start_after`, and is read at the resourceVersion `version`.
    """

    version: int
    start_after: str


def write_token(prefix: str, continuation: Continuation) -> str:
    start = continuation.start_after.removeprefix(prefix)
    token = encode({"v": FORMAT, "rv": continuation.version, "start": start})
    return urlsafe_b64encode(token).rstrip(b"=").decode()


def token_after(prefix: str, version: int, records: Sequence[Record]) -> str:
    """Returns the continue token for the page that follows `records`."""
    return write_token(prefix, Continuation(version, records[-1].key))


def read_token(prefix: str, token: str) -> Continuation:
    """Decodes a continue token. Raises BadContinueToken unless `write_token` could have produced it."""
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
            # JSON's true also matches int. After int(), it encodes differently, so the check below rejects
            # it.
            continuation = Continuation(int(version), prefix + start)
        case _:
            raise BadContinueToken("continue key is not valid")
    if write_token(prefix, continuation) != token:
        raise BadContinueToken("continue key is not valid")
    return continuation
