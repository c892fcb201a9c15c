"""Writes long response bodies as fast as their clients read them.

A list of 20,000 objects can be 33 MB, and a client may read it in a second, in a minute or never. So a long body is produced
in parts, each after the previous one has been written. `StreamResponse.write` waits while the connection's buffers are
full. A client that does not read costs those buffers and one part, plus 256 KiB if the response is compressed.

A long response is written inside the filters: its request stays in flight, and the request timeout applies. A response
that has begun cannot become an error, so its connection is aborted instead.
"""

import asyncio
import zlib
from collections.abc import AsyncIterable, AsyncIterator, Sequence
from typing import Final

from aiohttp import web

Bytes = bytes | memoryview

PIECE_BYTES: Final = 64 * 1024
"""The size of one write. TLS keeps a buffer as large as a connection's largest write until the connection is closed."""

MIN_GZIP_BYTES: Final = 128 * 1024
"""Shorter responses are not compressed, as in kube-apiserver."""

_GZIP_LEVEL: Final = 1
"""The fastest level reduces a list to a tenth. aiohttp's own compression has no setting for the level."""

_GZIP_FORMAT: Final = 16 + zlib.MAX_WBITS


async def write(response: web.StreamResponse, parts: Sequence[Bytes]) -> None:
    """Writes the parts to a prepared response. Small parts are joined; large ones are not copied as a whole.

    Raises ConnectionError if the client is gone.
    """
    if sum(map(len, parts)) <= PIECE_BYTES:
        await response.write(b"".join(parts))
        return
    piece = bytearray()
    for part in parts:
        rest = memoryview(part)
        while len(rest) > (room := PIECE_BYTES - len(piece)):
            piece += rest[:room]
            await response.write(piece)
            await asyncio.sleep(0)  # `write` does not yield while the client keeps up
            piece = bytearray()
            rest = rest[room:]
        piece += rest
    await response.write(piece)


def accepts_gzip(accept_encoding: str) -> bool:
    """Returns whether this Accept-Encoding header allows gzip."""
    for part in accept_encoding.lower().split(","):
        coding, *parameters = (piece.strip() for piece in part.split(";"))
        if coding == "gzip":
            return not any(piece in ("q=0", "q=0.0", "q=0.00", "q=0.000") for piece in parameters)
    return False


def gzipped(body: bytes) -> bytes:
    return zlib.compress(body, _GZIP_LEVEL, _GZIP_FORMAT)


async def gzipped_parts(parts: AsyncIterable[Bytes]) -> AsyncIterator[bytes]:
    """Compresses the parts as one gzip stream."""
    compressor = zlib.compressobj(_GZIP_LEVEL, wbits=_GZIP_FORMAT)
    async for part in parts:
        yield compressor.compress(part)
    yield compressor.flush()


async def chain(first: list[Bytes], rest: AsyncIterable[Bytes]) -> AsyncIterator[Bytes]:
    """Yields the parts of `first`, then those of `rest`. Empties `first`, so that written parts are freed."""
    while first:
        yield first.pop(0)
    async for part in rest:
        yield part
