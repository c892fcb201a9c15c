"""Sends AdmissionReviews to webhooks over persistent HTTPS connections."""

import asyncio
import base64
import ssl
from functools import lru_cache
from typing import Final

import aiohttp

from apis.meta.connections import ConnectionPool
from apis.meta.field_errors import go_quote
from quotaapi.apiserver.webhooks.configured import ConfiguredWebhook
from quotaapi.apiserver.webhooks.review import CallError

MAX_RESPONSE_BYTES: Final = 5 * 1024 * 1024
"""The maximum size of a webhook's response.

This is enough for a base64-encoded patch that replaces an entire object of the maximum size.
"""

_HEADERS: Final = {
    "Accept": "application/json, */*",
    "Accept-Encoding": "identity",
    "Content-Type": "application/json",
    "User-Agent": "quotaapi-admission",
}


class WebhookClient:
    """An HTTPS client for calling webhooks.

    It sends no credentials, and doesn't follow redirects, because they could lead to a port without TLS.
    """

    def __init__(self) -> None:
        # One unresponsive webhook could use up a shared connection limit, so WebhookCaller limits each
        # webhook separately.
        self._pool = ConnectionPool(limit=0)
        self._session = aiohttp.ClientSession(
            connector=self._pool, headers=_HEADERS, cookie_jar=aiohttp.DummyCookieJar(), auto_decompress=False
        )

    async def close(self) -> None:
        await self._session.close()

    async def post(self, webhook: ConfiguredWebhook, review: bytes) -> bytes:
        """Posts an AdmissionReview to a webhook and returns the response body. Raises CallError if the call fails."""
        url = f"{webhook.url}?timeout={webhook.timeout_seconds}s"
        tls = _tls_context(webhook.ca_bundle)
        failed = f"failed to call webhook: Post {go_quote(url)}"
        body = bytearray()
        try:
            with self._pool.discarding_on_timeout():
                async with (
                    asyncio.timeout(webhook.timeout_seconds),
                    self._session.post(url, data=review, ssl=tls, allow_redirects=False) as response,
                ):
                    async for chunk in response.content.iter_any():
                        body += chunk
                        if len(body) > MAX_RESPONSE_BYTES:
                            raise CallError(f"{failed}: the response exceeds {MAX_RESPONSE_BYTES} bytes")
        except TimeoutError:
            raise CallError(f"{failed}: context deadline exceeded") from None
        except (aiohttp.ClientError, OSError, ValueError) as error:
            cause = error.__cause__ if isinstance(error, aiohttp.ClientConnectorError) else None
            raise CallError(f"{failed}: {cause or error}") from None
        if not 200 <= response.status <= 206:
            text = go_quote(body[:256].decode(errors="replace").strip())
            raise CallError(f"{failed}: status {response.status}: {text}", response.status)
        return bytes(body)


@lru_cache(maxsize=256)
def _tls_context(ca_bundle: str) -> ssl.SSLContext:
    """Returns the TLS context for a CA bundle.

    Connections are pooled per context, so a changed bundle results in new connections.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # As in Go, trust every certificate in the bundle, and match host names only against alternative names.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.hostname_checks_common_name = False
    if not ca_bundle:
        context.load_default_certs()
        return context
    try:
        context.load_verify_locations(cadata=base64.b64decode(ca_bundle).decode("ascii", "ignore"))
    except (ValueError, ssl.SSLError) as error:
        raise CallError(f"unable to load root certificates from caBundle: {error}", 500) from None
    return context
