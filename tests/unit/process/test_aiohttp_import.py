"""Only aiohttp's own default contexts lack the system's CAs."""

import os

import pytest

from quotaapi.process.aiohttp_import import import_aiohttp


@pytest.mark.parametrize("ca_file", [None, "", "/etc/company.crt"])
def test_the_environment_is_restored(ca_file: str | None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    if ca_file is not None:
        monkeypatch.setenv("SSL_CERT_FILE", ca_file)

    import_aiohttp()

    assert os.environ.get("SSL_CERT_FILE") == ca_file
