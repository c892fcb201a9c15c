"""An etcd that serves TLS, and certificates for it and its clients."""

import subprocess
from pathlib import Path

from tests.helpers.etcd.process import BINARIES, EtcdProcess
from tests.helpers.network.ports import reserved_port


def make_certificates(directory: Path) -> None:
    """A CA, a server certificate for 127.0.0.1 and a client certificate."""
    directory.mkdir()
    (directory / "ext").write_text("subjectAltName=IP:127.0.0.1\nextendedKeyUsage=serverAuth,clientAuth\n")

    def openssl(*arguments: str) -> None:
        subprocess.run(["openssl", *arguments], cwd=directory, check=True, capture_output=True)

    key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes")
    openssl("req", "-x509", *key, "-keyout", "ca.key", "-out", "ca.crt", "-subj", "/CN=ca")
    for name in ("server", "client"):
        openssl("req", *key, "-keyout", f"{name}.key", "-out", f"{name}.csr", "-subj", f"/CN={name}")
        openssl(
            *("x509", "-req", "-in", f"{name}.csr", "-CA", "ca.crt", "-CAkey", "ca.key"),
            *("-CAcreateserial", "-out", f"{name}.crt", "-extfile", "ext"),
        )


class TlsEtcd(EtcdProcess):
    def __init__(self, directory: Path, certificates: Path, ask_clients: bool) -> None:
        port = reserved_port()
        self.url = f"https://127.0.0.1:{port}"
        arguments = [
            f"--listen-client-urls={self.url}",
            f"--advertise-client-urls={self.url}",
            f"--cert-file={certificates / 'server.crt'}",
            f"--key-file={certificates / 'server.key'}",
        ]
        if ask_clients:
            arguments += ["--client-cert-auth", f"--trusted-ca-file={certificates / 'ca.crt'}"]
        binary = next(iter(BINARIES.values()))
        super().__init__(directory, binary=binary, arguments=tuple(arguments))
