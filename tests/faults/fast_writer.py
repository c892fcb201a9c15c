"""A client that writes as fast as possible and uses little CPU itself.

It sends prepared bytes over one connection and only checks the status of responses. Other clients check what is stored.
"""

import asyncio
from collections.abc import Iterator

from apis.meta.encoding import codec
from tests.helpers.clients.api import Api
from tests.helpers.objects.builders import a_shoot
from tests.helpers.server.process import GROUP_PATH, ServerProcess

BATCH = 20
"""The number of objects that each writer creates before it deletes them."""
_NAME = "NAME"
_PATCH = "application/merge-patch+json"


class FastWriter:
    """Uses a namespace of its own, which must have a binding named `binding`."""

    def __init__(self, server: ServerProcess, namespace: str) -> None:
        self.namespace = namespace
        self._server = server
        self._path = f"{GROUP_PATH}/namespaces/{namespace}/shoots"
        self._shoot = codec.encode(a_shoot(name=_NAME, namespace=namespace)).decode()

    async def run(self, api: Api, serial: Iterator[int], writes: int) -> int:
        """Create, label and delete shoots until there were `writes` writes. Returns their exact number."""
        reader, writer = await asyncio.open_connection("127.0.0.1", self._server.port, ssl=self._server.ssl_context())
        wire = _Wire(reader, writer)
        done = 0
        try:
            while done < writes:
                names = [f"h{next(serial)}" for _ in range(BATCH)]
                for name in names:
                    await wire.expect(201, "POST", self._path, self._shoot.replace(_NAME, name))
                for name in names:
                    body = f'{{"metadata":{{"labels":{{"serial":"{name}"}}}}}}'
                    await wire.expect(200, "PATCH", f"{self._path}/{name}", body, _PATCH)
                answer = await api.request("DELETE", self._path)
                assert answer.status == 200, answer
                done += 3 * BATCH
        finally:
            writer.close()
        return done


class _Wire:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer

    async def expect(self, status: int, method: str, path: str, text: str, media: str = "application/json") -> None:
        """Sends a request, whose response must have `status`."""
        body = text.encode()
        head = (
            f"{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: {media}\r\n"
            f"Content-Length: {len(body)}\r\n\r\n"
        )
        self._writer.write(head.encode() + body)
        answer = await self._reader.readuntil(b"\r\n\r\n")
        length = next(
            int(line.partition(b":")[2])
            for line in answer.lower().split(b"\r\n")
            if line.startswith(b"content-length:")
        )
        content = await self._reader.readexactly(length)
        assert int(answer[9:12]) == status, content
