"""Authenticates bearer tokens by sending a TokenReview to kube-apiserver."""

from collections.abc import Callable, Mapping
from hashlib import sha256
from typing import Any, Final

from apis.meta import errors
from apis.meta.user import UserInfo
from quotaapi.apiserver.auth.interface import Credentials, authenticated
from quotaapi.apiserver.auth.token_file import bearer_token
from quotaapi.kube.kube_api import KubeApi
from quotaapi.kube.review_cache import TTL_SECONDS, ReviewCache

PATH: Final = "/apis/authentication.k8s.io/v1/tokenreviews"

CACHED_TOKENS: Final = 4096


class TokenReviewAuthenticator:
    """Asks kube-apiserver which user a token belongs to, and caches the answer for a short time."""

    def __init__(self, api: KubeApi, *, monotonic: Callable[[], float], spawn: Callable[..., object]) -> None:
        self._api = api
        self._reviews = ReviewCache[bytes, UserInfo | None](
            lambda _token: TTL_SECONDS, size=CACHED_TOKENS, monotonic=monotonic, spawn=spawn
        )

    async def authenticate(self, credentials: Credentials) -> UserInfo | None:
        token = bearer_token(credentials.headers.get("Authorization", ""))
        if not token:
            return None
        # The cache is keyed by hash, so that a memory dump contains no valid tokens.
        digest = sha256(token.encode()).digest()
        user = await self._reviews.get(digest, lambda: self._review(token))
        if user is None:
            raise errors.unauthorized()
        return user

    async def _review(self, token: str) -> UserInfo | None:
        body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
        status = await self._api.review(PATH, body)
        return _user(status) if status.get("authenticated") is True else None


def _user(status: Mapping[str, Any]) -> UserInfo | None:
    found = status.get("user") or {}
    name = found.get("username", "")
    if not name:
        return None
    extra = {key: tuple(values) for key, values in (found.get("extra") or {}).items()}
    return authenticated(name, tuple(found.get("groups") or ()), found.get("uid", ""), extra)
