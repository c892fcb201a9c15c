"""Helpers for the HTTP tests."""

from tests.helpers.in_process.http_server import QUOTAS, HttpServer
from tests.helpers.objects.builders import a_quota


async def create(server: HttpServer, name: str = "a") -> None:
    answer = await server.session.post(QUOTAS, json=a_quota(name=name, namespace="ns"))
    assert answer.status == 201, await answer.text()
