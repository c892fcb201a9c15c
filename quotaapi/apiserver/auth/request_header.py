"""Authenticates users from request headers.

The headers are set by the front proxy, which is kube-apiserver's aggregation layer.

The headers are trusted only if the connection's client certificate was signed by the requestheader CA and has
an allowed name. On all other connections, they are ignored.
"""

import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Final
from urllib.parse import unquote_to_bytes

from cachetools import LRUCache
from multidict import MultiMapping

from apis.meta import errors
from apis.meta.user import UserInfo
from quotaapi.apiserver.auth.interface import Credentials, authenticated, is_text

_log = logging.getLogger(__name__)

_MAX_LOGGED: Final = 100
"""How many refused certificate names to remember, so that each one is logged only once."""


@dataclass(frozen=True, slots=True)
class RequestHeaders:
    """The names of the headers in which the front proxy passes on a user's identity.

    `allowed_names` lists the common names (CNs) that the proxy's certificate may have. If it is empty, any
    name is allowed.
    """

    allowed_names: frozenset[str] = frozenset()
    user: tuple[str, ...] = ()
    uid: tuple[str, ...] = ()
    group: tuple[str, ...] = ()
    extra_prefix: tuple[str, ...] = ()


class RequestHeaderAuthenticator:
    """Authenticates users from the headers that the front proxy sets.

    `names` is a function that returns the current header configuration, or None if there is none.
    """

    def __init__(self, names: Callable[[], RequestHeaders | None]) -> None:
        self._names = names
        self._logged: LRUCache[str, None] = LRUCache(_MAX_LOGGED)

    async def authenticate(self, credentials: Credentials) -> UserInfo | None:
        """Returns the user named in the front proxy's headers, or None if there are no trusted headers.

        Raises a 400 error if a header isn't valid UTF-8, because we couldn't pass such a value on in a
        SubjectAccessReview.
        """
        proxy = credentials.peer.proxy
        names = self._names() if proxy is not None else None
        if proxy is None or names is None:
            return None
        if names.allowed_names and proxy[0] not in names.allowed_names:
            # If the same CA signs both kinds of certificate, this one may simply belong to a user.
            if credentials.peer.client is None:
                self._log_once(proxy[0], names)
            return None
        headers = credentials.headers
        user = _first(headers, names.user)
        if not user:
            return None
        groups = tuple(_all(headers, names.group))
        extra = _extra(headers, names.extra_prefix)
        uid = _first(headers, names.uid)
        for value in (user, uid, *groups, *chain.from_iterable(extra.values())):
            if not is_text(value):
                raise errors.bad_request("the headers of the front proxy are not valid UTF-8")
        return authenticated(user, groups, uid, extra)

    def _log_once(self, name: str, names: RequestHeaders) -> None:
        if name not in self._logged:
            self._logged[name] = None
            _log.warning(
                "the front proxy's certificate of CN %r is refused: "
                "kube-apiserver's --requestheader-allowed-names has only %s",
                name,
                ", ".join(sorted(names.allowed_names)),
            )


def _first(headers: MultiMapping[str], names: Sequence[str]) -> str:
    """Returns the first non-empty value among the headers in `names`, or an empty string if there is none.

    If a header is repeated, only its first occurrence is used, as with Go's `Header.Get`.
    """
    for name in names:
        if values := headers.getall(name, ()):
            value: str = values[0]
            if value:
                return value
    return ""


def _all(headers: MultiMapping[str], names: Sequence[str]) -> list[str]:
    return [value for name in names for value in headers.getall(name, ()) if value]


def _extra(headers: MultiMapping[str], prefixes: Sequence[str]) -> dict[str, tuple[str, ...]]:
    """Returns the user's `extra` fields, which come from the headers that start with one of `prefixes`.

    If a key appears under several prefixes, its values are listed in the order of `prefixes`.
    """
    found: dict[str, tuple[str, ...]] = {}
    for prefix in map(str.lower, prefixes):
        for name, value in headers.items():
            lowered = name.lower()
            if lowered.startswith(prefix):
                key = _unescape(lowered[len(prefix) :])
                found[key] = (*found.get(key, ()), value)
    return found


def _unescape(key: str) -> str:
    """Percent-decodes a key. As in Go, a key with an invalid escape sequence is left unchanged."""
    if "%" not in key:
        return key
    parts = key.split("%")[1:]
    if not all(len(part) >= 2 and all(character in "0123456789abcdef" for character in part[:2]) for part in parts):
        return key
    return unquote_to_bytes(key).decode(errors="replace")
