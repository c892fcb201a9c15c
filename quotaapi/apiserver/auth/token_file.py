"""Authenticates bearer tokens from a CSV file in kube-apiserver's format: `token,user,uid,"group1,group2"`."""

import csv
from collections.abc import Iterable, Mapping
from hashlib import sha256
from pathlib import Path

from apis.meta import errors
from apis.meta.user import UserInfo
from quotaapi.apiserver.auth.interface import Credentials, authenticated, is_text


class TokenFileError(ValueError):
    """Raised when a token file contains an invalid line."""


class TokenFileAuthenticator:
    """Authenticates bearer tokens that are listed in a token file.

    It stores and compares only hashes, so that the timing of a lookup reveals nothing about a token.
    """

    def __init__(self, users: Mapping[bytes, UserInfo], *, known_only: bool = False) -> None:
        """Creates an authenticator for the given users.

        An unknown token is normally rejected. If `known_only` is set, the token is left to the next
        authenticator instead.
        """
        self._users = users
        self._known_only = known_only

    @classmethod
    def of_file(cls, path: Path, *, known_only: bool = False) -> TokenFileAuthenticator:
        """Creates an authenticator from a token file.

        Raises TokenFileError if the file is invalid, or OSError if it can't be read.
        """
        with path.open(newline="", encoding="utf-8") as file:
            return cls(_users(file, str(path)), known_only=known_only)

    async def authenticate(self, credentials: Credentials) -> UserInfo | None:
        token = bearer_token(credentials.headers.get("Authorization", ""))
        if not token:
            return None
        user = self._users.get(_digest(token))
        if user is None and not self._known_only:
            raise errors.unauthorized()
        return user


def bearer_token(header: str) -> str:
    """Returns the bearer token in an Authorization header, or "" if the header uses another scheme.

    Raises a 401 error if the token isn't valid UTF-8.
    """
    scheme, _, token = header.partition(" ")
    if scheme.lower() != "bearer":
        return ""
    if not is_text(token):
        raise errors.unauthorized()
    return token.strip()


def _digest(token: str) -> bytes:
    return sha256(token.encode()).digest()


def _users(lines: Iterable[str], path: str) -> Mapping[bytes, UserInfo]:
    users: dict[bytes, UserInfo] = {}
    for number, columns in enumerate(csv.reader(lines), 1):
        if not columns or (len(columns) == 1 and not columns[0].strip()):
            continue
        if len(columns) < 3 or not columns[0] or not columns[1]:
            raise TokenFileError(f'{path}:{number}: expected token,user,uid[,"group1,group2"]')
        token, name, uid, *rest = (column.strip() for column in columns)
        groups = tuple(filter(None, (group.strip() for group in rest[0].split(",")))) if rest else ()
        digest = _digest(token)
        if digest in users:
            raise TokenFileError(f"{path}:{number}: the token is also on an earlier line")
        users[digest] = authenticated(name, groups, uid)
    return users
