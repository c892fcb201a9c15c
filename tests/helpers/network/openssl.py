"""Runs `openssl`, to create the certificates that the package `cryptography` cannot create."""

import os
import subprocess
from functools import cache
from pathlib import Path

from cryptography import x509


def openssl(*arguments: str | Path, directory: Path | None = None) -> str:
    """Runs openssl in `directory`, and returns all of its output. Raises CalledProcessError if it fails."""
    done = subprocess.run(
        ["openssl", *arguments],
        cwd=directory,
        check=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=20,
    )
    return done.stdout


def sign_as_version_1(request: Path, certificate: Path, *arguments: str | Path) -> None:
    """Signs a certificate request, and writes a certificate of X.509 version 1, which has no extensions.

    `arguments` name the signing key, and can set other options. Relative paths start at the request's folder.
    """
    openssl(*_version_1_command(), *("-in", request, "-out", certificate, *arguments), directory=request.parent)
    assert x509.load_pem_x509_certificate(certificate.read_bytes()).version is x509.Version.v1


@cache
def _version_1_command() -> tuple[str, ...]:
    """Since OpenSSL 3.2, `x509 -req` always creates version 3, and version 1 needs a flag of its own."""
    if "-x509v1" in openssl("req", "-help"):
        return ("req", "-x509v1", "-config", os.devnull)
    return ("x509", "-req")
