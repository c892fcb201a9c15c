"""Requests without credentials are cheap for the server, the meter and the web UI, whatever they contain."""

import asyncio
import socket
import time
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from typing import Any

import aiohttp
import pytest
from yarl import URL

from quotaapi.apiserver.certificates.data_dir import CertificateFiles, ensure_certificates
from quotaapi.cli.ui_server import serving_ui
from quotaapi.console.web.sign_in import TokenLogin
from quotaapi.https.service_certificate import ServiceCertificate
from quotaapi.kube.api_client import KubeClient
from quotaapi.meter.installation.endpoints import METRICS_INTERVAL_SECONDS, Endpoints, ServingCertificate, listening

MAX_FACTOR = 5
"""How much more CPU time a crafted request may take than a plain one of the same size."""


class Readiness:
    """The meter's readiness, which each rendering of the metrics reads once."""

    def __init__(self) -> None:
        self.fault = ""
        self.reads = 0

    def read(self) -> str:
        self.reads += 1
        return self.fault


@pytest.fixture
def readiness() -> Readiness:
    return Readiness()


@pytest.fixture
def files(tmp_path) -> CertificateFiles:
    return ensure_certificates(tmp_path, "127.0.0.1", lambda: datetime.now(UTC))


@pytest.fixture
async def meter(files, readiness: Readiness) -> AsyncIterator[str]:
    pair = ServiceCertificate(cert=files.server_cert.read_bytes(), key=files.server_key.read_bytes())
    async with listening(Endpoints({}, readiness.read), ("127.0.0.1", 0), ServingCertificate(pair)) as port:
        yield f"https://127.0.0.1:{port}"


@pytest.fixture
async def ui(files) -> AsyncIterator[str]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        origin = f"http://127.0.0.1:{listener.getsockname()[1]}"
        client = KubeClient.anonymous("https://unused.invalid", files.ca_cert, time.monotonic)
        async with serving_ui(TokenLogin(client, origin), listener):
            yield origin


@pytest.fixture
async def session() -> AsyncIterator[aiohttp.ClientSession]:
    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=False)) as opened:
        yield opened


async def cpu_seconds(session: aiohttp.ClientSession, method: str, url: str, **options: Any) -> float:
    """Returns the CPU time that both sides need for a request. It is the fastest of ten tries."""
    tries = []
    for _ in range(10):
        began = time.thread_time()
        async with session.request(method, URL(url, encoded=True), allow_redirects=False, **options) as response:
            await response.read()
        tries.append(time.thread_time() - began)
        assert response.status < 500
    return min(tries)


async def test_scrapes_of_the_meter_share_a_rendering_and_are_never_stale(meter, session, readiness) -> None:
    async def scrape() -> str:
        async with session.get(f"{meter}/metrics") as response:
            return str(await response.text())

    began = time.monotonic()
    assert "\nquotaapi_meter_replica_ready 1\n" in await scrape()
    readiness.fault = "not ready"

    pages = await asyncio.gather(*(scrape() for _ in range(50)))

    assert all("\nquotaapi_meter_replica_ready 0\n" in page for page in pages)
    assert readiness.reads <= 2 + (time.monotonic() - began) / METRICS_INTERVAL_SECONDS


@pytest.mark.parametrize("item", [b"[", b"1,", b"[],"])
async def test_a_crafted_probe_is_cheap_for_the_meter(meter, session, item: bytes) -> None:
    plain = await cpu_seconds(session, "POST", f"{meter}/probe/x", data=b'"%s"' % (b"a" * 60_000))

    crafted = await cpu_seconds(session, "POST", f"{meter}/probe/x", data=b"[" + item * (60_000 // len(item)))

    assert crafted < MAX_FACTOR * plain


@pytest.mark.parametrize("path", ["/readyz?exclude=" + "%41" * 20_000, "/%" * 2000], ids=["query", "path"])
async def test_escapes_are_cheap_for_the_server(server, session, path: str) -> None:
    url = f"https://127.0.0.1:{server.port}"
    plain = await cpu_seconds(session, "GET", url + path.replace("%", "a"))

    assert await cpu_seconds(session, "GET", url + path) < MAX_FACTOR * plain


async def test_many_cookies_are_cheap_for_the_web_ui(ui, session) -> None:
    plain = await cpu_seconds(session, "GET", f"{ui}/", headers={"Padding": "a;" * 15_000})

    assert await cpu_seconds(session, "GET", f"{ui}/", headers={"Cookie": "a;" * 15_000}) < MAX_FACTOR * plain


async def test_a_deep_path_is_cheap_for_the_web_ui(ui, session) -> None:
    plain = await cpu_seconds(session, "GET", f"{ui}/healthz?" + "/a" * 4000)

    assert await cpu_seconds(session, "GET", ui + "/a" * 4000) < MAX_FACTOR * plain


@pytest.mark.parametrize(("name", "status"), [("ui.css", 200), ("a" * 300, 404), ("..%2Fhome.py", 404)])
async def test_the_web_ui_serves_only_its_static_files(ui, session, name: str, status: int) -> None:
    async with session.get(URL(f"{ui}/static/{name}", encoded=True)) as response:
        assert response.status == status
