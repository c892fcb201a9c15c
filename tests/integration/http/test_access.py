"""Authentication, authorization and in-flight limits."""

import asyncio
from datetime import UTC, datetime

import aiohttp
import pytest

from apis.meta.user import UserInfo
from quotaapi.apiserver.auth.interface import AuthorizationAttributes, Decision
from quotaapi.apiserver.certificates.data_dir import ensure_certificates
from tests.helpers.in_process.http_server import GROUP_PATH, QUOTAS, USERS, http_server
from tests.helpers.objects.builders import a_quota

NOBODY = {"Authorization": ""}


@pytest.mark.parametrize("path", [QUOTAS, "/version", "/apis", "/metrics", "/", "/nowhere"])
async def test_requests_without_credentials_are_answered_401(server, path) -> None:
    answer = await server.session.get(path, headers=NOBODY)

    assert (answer.status, (await answer.json())["message"]) == (401, "Unauthorized")
    assert "WWW-Authenticate" in answer.headers


@pytest.mark.parametrize("path", ["/livez", "/readyz", "/readyz/ping", "/readyz?verbose"])
async def test_health_is_open_to_everybody(server, path) -> None:
    assert (await server.session.get(path, headers=NOBODY)).status == 200


async def test_a_wrong_token_is_not_taken_for_none(server) -> None:
    answer = await server.session.get(QUOTAS, headers={"Authorization": "Bearer wrong"})

    assert answer.status == 401


async def test_a_token_identifies_the_user(server) -> None:
    await server.session.post(QUOTAS, json=a_quota(name="a", namespace="ns"))

    assert server.quotas.users == [USERS["alice-token"]]


async def test_a_client_certificate_identifies_the_user(server) -> None:
    connector = aiohttp.TCPConnector(ssl=server.client_ssl(certificate=True))
    async with aiohttp.ClientSession(server.url, connector=connector) as session:
        await session.post(QUOTAS, json=a_quota(name="a", namespace="ns"))

    assert server.quotas.users == [UserInfo("admin", ("system:masters", "system:authenticated"))]


async def test_a_certificate_of_another_ca_ends_the_handshake_and_is_logged_once(server, tmp_path, caplog) -> None:
    stranger = ensure_certificates(tmp_path / "other", "127.0.0.1", lambda: datetime.now(UTC))
    context = server.client_ssl()
    context.load_cert_chain(stranger.admin_cert, stranger.admin_key)
    headers = {"Authorization": "Bearer alice-token"}

    connector = aiohttp.TCPConnector(ssl=context)
    async with aiohttp.ClientSession(server.url, connector=connector) as session:
        for _ in range(2):
            with pytest.raises(aiohttp.ClientConnectionError):
                await session.post(QUOTAS, json=a_quota(name="a", namespace="ns"), headers=headers)

    assert not server.quotas.users
    assert caplog.text.count("a client's certificate was refused") == 1


@pytest.mark.parametrize("header", ["X-Remote-User", "Impersonate-User", "x-remote-user"])
async def test_a_claim_in_a_header_is_no_credential(server, header) -> None:
    answer = await server.session.get(QUOTAS, headers={**NOBODY, header: "admin"})

    assert answer.status == 401


class Refusing:
    """Denies every request, and records them."""

    def __init__(self) -> None:
        self.asked: list[tuple[str, AuthorizationAttributes]] = []

    async def authorize(self, user: UserInfo, attributes: AuthorizationAttributes) -> Decision:
        self.asked.append((user.name, attributes))
        return Decision(allowed=False, reason="no rule matched")


@pytest.mark.parametrize(
    ("method", "path", "message"),
    [
        (
            "GET",
            f"{QUOTAS}/a",
            'quotas.garden.sapcloud.io "a" is forbidden: User "alice" cannot get resource "quotas" '
            'in API group "garden.sapcloud.io" in the namespace "ns": no rule matched',
        ),
        (
            "PUT",
            f"{QUOTAS}/a/status",
            'quotas.garden.sapcloud.io "a" is forbidden: User "alice" cannot update resource '
            '"quotas/status" in API group "garden.sapcloud.io" in the namespace "ns": no rule matched',
        ),
        (
            "GET",
            f"{GROUP_PATH}/cloudprofiles",
            'cloudprofiles.garden.sapcloud.io is forbidden: User "alice" cannot list resource '
            '"cloudprofiles" in API group "garden.sapcloud.io" at the cluster scope: no rule matched',
        ),
        ("GET", "/metrics", 'forbidden: User "alice" cannot get path "/metrics": no rule matched'),
    ],
)
async def test_a_refusal_names_user_verb_and_resource(certificates, method, path, message) -> None:
    async with http_server(certificates, authorizer=Refusing()) as server:
        answer = await server.session.request(method, path)

        assert (answer.status, (await answer.json())["message"]) == (403, message)


async def test_masters_pass_without_being_asked_for(certificates) -> None:
    authorizer = Refusing()
    async with http_server(certificates, authorizer=authorizer) as server:
        answer = await server.session.get(QUOTAS, headers={"Authorization": "Bearer root-token"})

        assert (answer.status, authorizer.asked) == (200, [])


async def test_writes_beyond_the_limit_get_a_429_but_reads_and_system_masters_do_not(certificates) -> None:
    async with http_server(certificates, max_writes=1) as server:
        begun = asyncio.Event()
        go = asyncio.get_running_loop().create_future()

        def wait() -> asyncio.Future[None]:
            begun.set()
            return asyncio.shield(go)

        server.quotas.before_write = wait
        first = asyncio.ensure_future(server.session.post(QUOTAS, json=a_quota(name="a", namespace="ns")))
        await begun.wait()
        second = await server.session.post(QUOTAS, json=a_quota(name="b", namespace="ns"))
        read = await server.session.get(QUOTAS)
        probe = await server.session.get("/readyz")
        master = asyncio.ensure_future(
            server.session.post(
                QUOTAS, json=a_quota(name="c", namespace="ns"), headers={"Authorization": "Bearer root-token"}
            )
        )
        go.set_result(None)

        assert (second.status, second.headers["Retry-After"]) == (429, "1")
        assert (read.status, probe.status) == (200, 200)
        assert [(await answer).status for answer in (first, master)] == [201, 201]


async def test_reads_beyond_the_limit_get_a_429(certificates) -> None:
    async with http_server(certificates, max_reads=1) as server:
        server.reads.running = 1

        answer = await server.session.get(QUOTAS)

        assert answer.status == 429
