"""Helpers for the HTTP tests."""

from tests.builders import a_quota
from tests.fakes.http_server import QUOTAS, HttpServer


async def create(server: HttpServer, name: str = "a") -> None:
    answer = await server.session.post(QUOTAS, json=a_quota(name=name, namespace="ns"))
    assert answer.status == 201, await answer.text()
