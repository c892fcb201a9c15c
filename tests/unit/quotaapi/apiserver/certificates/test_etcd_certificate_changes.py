"""The client certificate for etcd is replaced while the server runs."""

import asyncio
import ssl
from pathlib import Path

import pytest

from quotaapi.apiserver.certificates.dynamic_certificates import DynamicEtcdCertificate
from quotaapi.apiserver.options.config import Config
from tests.helpers.facts import mentions
from tests.helpers.network.pki import Authority, Pair


class Etcd:
    """Files for a server, and what a TLS server sees of its certificate."""

    def __init__(self, directory: Path) -> None:
        self.authority = Authority(directory, "etcd", strict=False)
        self.files = Pair(directory / "tls.crt", directory / "tls.key")
        self.serving = self.authority.server("server")
        self.replace("first")
        self.certificate = DynamicEtcdCertificate(
            Config(etcd_cafile=self.authority.path, etcd_certfile=self.files.cert, etcd_keyfile=self.files.key)
        )

    def replace(self, name: str, *, key: bool = True) -> None:
        pair = self.authority.client(name)
        self.files.cert.write_bytes(pair.cert.read_bytes())
        if key:
            self.files.key.write_bytes(pair.key.read_bytes())

    async def sees(self) -> str:
        """The common name that the client presents in a new connection."""
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=self.authority.path)
        context.verify_mode = ssl.CERT_REQUIRED
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.load_cert_chain(self.serving.cert, self.serving.key)
        names: asyncio.Queue[str] = asyncio.Queue()

        async def greet(_reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            subject = dict(attribute[0] for attribute in writer.get_extra_info("peercert")["subject"])
            names.put_nowait(subject["commonName"])
            writer.close()

        async with await asyncio.start_server(greet, "127.0.0.1", 0, ssl=context) as server:
            port = server.sockets[0].getsockname()[1]
            reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=self.certificate.context)
            await reader.read()
            writer.close()
        return await names.get()


@pytest.fixture
def etcd(tmp_path: Path) -> Etcd:
    return Etcd(tmp_path)


async def test_new_connections_present_the_new_certificate(etcd: Etcd) -> None:
    assert await etcd.sees() == "first"
    assert etcd.certificate.expires is not None

    etcd.replace("second")
    etcd.certificate.reload()

    assert await etcd.sees() == "second"


async def test_the_earlier_certificate_stays_in_use_until_the_key_matches(
    etcd: Etcd, caplog: pytest.LogCaptureFixture
) -> None:
    etcd.replace("second", key=False)
    for _ in range(3):
        etcd.certificate.reload()

    assert await etcd.sees() == "first"
    [warning] = [record.message for record in caplog.records if record.levelname == "WARNING"]
    assert mentions(warning, "previous", "certificate", "etcd")

    etcd.replace("third")
    etcd.certificate.reload()

    assert await etcd.sees() == "third"
