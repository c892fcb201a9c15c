"""Encodes and decodes the continue tokens of paginated lists.

A token is the JSON `{"v": 1, "rv": version, "start": rest}` in unpadded, URL-safe base64. `rv` is the
resourceVersion that all pages share. `start` is the last key of the previous page, with the list's prefix
removed. Lists of stored objects add `mark` and `remaining` (see `Continuation`).

A token isn't secret and grants no access. Whatever `start` contains, the server reads only keys
under the request's own prefix.
"""

import binascii
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Sequence
from dataclasses import dataclass

from apis.meta.encoding.codec import DecodeError, decode_json, encode
from apis.meta.storage.record import Record
from storage.interface import BadContinueToken, HistoryMark

FORMAT = 1
LONGEST = 2048
"""The maximum length of a token, in characters. Names and namespaces have at most 253 characters each."""


@dataclass(frozen=True, slots=True)
class Continuation:
    """The point at which a paginated list continues.

    The next page starts after the key `start_after`, and is read at the resourceVersion `version`. `mark`
    identifies the history that the first page came from, because a restored etcd issues the same versions again.
    `remaining` is the number of objects on the later pages, or 0 if it is unknown.
    """

    version: int
    start_after: str
    mark: HistoryMark | None = None
    remaining: int = 0


def write_token(prefix: str, continuation: Continuation) -> str:
    start = continuation.start_after.removeprefix(prefix)
    fields: dict[str, object] = {"v": FORMAT, "rv": continuation.version, "start": start}
    if continuation.mark:
        fields["mark"] = list(continuation.mark)
    if continuation.remaining:
        fields["remaining"] = continuation.remaining
    return urlsafe_b64encode(encode(fields)).rstrip(b"=").decode()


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
        case {"v": int(form), "rv": int(version), "start": str(start)} if form == FORMAT and version > 0 and start:
            # The check below rejects anything that is dropped or converted here, such as JSON's true, which
            # also matches int.
            continuation = Continuation(int(version), prefix + start, _mark_of(fields), _remaining_of(fields))
        case _:
            raise BadContinueToken("continue key is not valid")
    if write_token(prefix, continuation) != token:
        raise BadContinueToken("continue key is not valid")
    return continuation


def _mark_of(fields: object) -> HistoryMark | None:
    match fields:
        case {"mark": [int(revision), str(txn_id)]} if revision > 1:
            return HistoryMark(int(revision), txn_id)
    return None


def _remaining_of(fields: object) -> int:
    match fields:
        case {"remaining": int(remaining)} if remaining > 0:
            return int(remaining)
    return 0
