"""Writes long response bodies only as fast as the client reads them.

A list of 20,000 objects can be 33 MB, and a client may read it in a second, in a minute, or never. So a long
body is produced in chunks, and each chunk is produced only after the previous one has been written.
`StreamResponse.write` waits while the connection's buffers are full. So if a client stops reading, the server
holds only those buffers and one chunk for it. Compression adds another 256 KiB.

A long response is written inside the filter chain, so the request still counts as in flight and the request
timeout applies. Once a response has started, it can't be turned into an error, so a failure aborts the
connection instead.

The timeout also limits slow clients, as in kube-apiserver. If a list takes longer than 60 seconds, the client has to
use `limit`, as kubectl and informers do, or gzip, which sends a tenth of the bytes.

Each watch is a task that only takes more events once it has written the previous ones. Writing to all connections
from one place would serve more watchers with the same CPU. But it needs aiohttp's internals, and a second path on
which no event may be lost. More replicas are the simpler way to serve more watchers.
"""

import asyncio
import zlib
from collections.abc import AsyncIterable, AsyncIterator, Sequence
from typing import Final

from aiohttp import web
from aiohttp.abc import AbstractStreamWriter

Bytes = bytes | memoryview

PIECE_BYTES: Final = 64 * 1024
"""The maximum size of one socket write.

Writes are kept small because TLS allocates a buffer for the largest one, and keeps it until the connection
closes.
"""

MIN_GZIP_BYTES: Final = 128 * 1024
"""The minimum size for compressing a response, which is the same as in kube-apiserver."""

_GZIP_LEVEL: Final = 1
"""The fastest gzip level, which still shrinks a list to a tenth of its size.

We compress responses ourselves, because aiohttp doesn't let us choose the level.
"""

_GZIP_FORMAT: Final = 16 + zlib.MAX_WBITS


async def write(response: web.StreamResponse | AbstractStreamWriter, parts: Sequence[Bytes]) -> None:
    """Writes chunks to a prepared response, or to its writer.

    Small chunks are combined. A large chunk is sent without copying all of it at once.

    Raises ConnectionError if the client has disconnected.
    """
    if sum(map(len, parts)) <= PIECE_BYTES:
        await response.write(b"".join(parts))
        return
    piece = bytearray()
    for part in parts:
        rest = memoryview(part)
        while len(rest) > (free := PIECE_BYTES - len(piece)):
            piece += rest[:free]
            await response.write(piece)
            await asyncio.sleep(0)  # `write` doesn't yield to other tasks if the client keeps up.
            piece = bytearray()
            rest = rest[free:]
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
    """Yields the chunks in `first` and then the chunks in `rest`.

    It empties `first`, so that written chunks are freed.
    """
    while first:
        yield first.pop(0)
    async for part in rest:
        yield part
