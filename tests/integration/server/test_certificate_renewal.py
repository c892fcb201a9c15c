"""A year in seconds: certificates that are valid for 12 seconds are renewed every second, under load."""

import asyncio
import ssl
from base64 import b64decode
from pathlib import Path
from typing import Any

import aiohttp
import pytest
import yaml

from tests.helpers.clients.api import Api
from tests.helpers.objects.builders import a_quota
from tests.helpers.server.process import ServerProcess

PROGRAM = """
import sys
from datetime import timedelta
from quotaapi.https import pki
pki.LEAF = pki.Validity(timedelta(seconds=12), timedelta(seconds=11))
pki.AUTHORITY = pki.Validity(timedelta(seconds=30), timedelta(seconds=25))
from quotaapi.apiserver.composition import secure_serving
from quotaapi.apiserver.certificates import dynamic_certificates
secure_serving.RENEWAL_CHECK_SECONDS = dynamic_certificates.RELOAD_SECONDS = 0.2
from quotaapi.__main__ import main
sys.exit(main(sys.argv[1:]))
"""
CLIENTS = 8
ROTATIONS = 14
"""More than a certificate is valid for, so the first ones have expired at the end."""


def identity(kubeconfig: Path, copy: Path) -> tuple[ssl.SSLContext, bytes]:
    """What a kubeconfig says: how to connect, and the CA."""
    config: Any = yaml.safe_load(kubeconfig.read_bytes())
    user = config["users"][0]["user"]
    cluster = config["clusters"][0]["cluster"]
    authority = b64decode(cluster["certificate-authority-data"])
    copy.write_bytes(b64decode(user["client-certificate-data"]) + b64decode(user["client-key-data"]))
    context = ssl.create_default_context(cadata=authority.decode())
    context.load_cert_chain(copy)
    return context, authority


@pytest.mark.slow
async def test_clients_notice_nothing_of_renewed_certificates(tmp_path: Path) -> None:
    served: set[str] = set()
    authorities: set[bytes] = set()

    async def work(number: int) -> int:
        """Read the kubeconfig, as kubectl does at every start, and use it for a few requests."""
        rounds = 0
        while len(served) <= ROTATIONS:
            context, authority = identity(server.data_dir / "admin.kubeconfig", tmp_path / f"{number}.pem")
            authorities.add(authority)
            connector = aiohttp.TCPConnector(ssl=context)
            async with aiohttp.ClientSession(server.url, connector=connector) as session:
                api = Api(session)
                quota = a_quota(name=f"q{number}")
                for _ in range(2):
                    await api.have(quota)
                    assert (await api.delete_object(quota)).status == 200
            rounds += 1
        return rounds

    async def look() -> None:
        while len(served) <= ROTATIONS:
            address = ("127.0.0.1", server.port)
            served.add(await asyncio.to_thread(ssl.get_server_certificate, address))

    with ServerProcess(tmp_path / "data", program=("-c", PROGRAM)) as server:
        async with asyncio.timeout(120), asyncio.TaskGroup() as tasks:
            tasks.create_task(look())
            clients = [tasks.create_task(work(number)) for number in range(CLIENTS)]

    assert all(client.result() > 1 for client in clients)
    assert len(authorities) > 2
    assert "Traceback" not in server.log()
