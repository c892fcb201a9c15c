"""The plugin and the web UI need nothing that only Unix has."""

import signal
import subprocess
import sys

import pytest

from tests.helpers.objects.builders import a_quota
from tests.helpers.server.process import ROOT, STOP_SECONDS
from tests.helpers.ui.installation import ADMIN, Installation, fetch

pytestmark = [pytest.mark.integration, pytest.mark.slow]


def command(site: Installation, *arguments: str) -> list[str]:
    authority = site.cluster.server.authorities.kube.path
    server = (f"--server={site.cluster.url}", f"--certificate-authority={authority}")
    user = ("--kubeconfig=/dev/null", f"--token={ADMIN}")
    return [sys.executable, "-m", "tests.helpers.server.without_unix", *arguments, *server, *user]


def test_the_plugin_prints_a_quota_to_a_pipe_with_a_legacy_encoding(site, monkeypatch) -> None:
    quota = a_quota(name="laptops")
    quota["spec"]["contact"] = "Łucja"
    site.have(quota)
    monkeypatch.setenv("PYTHONIOENCODING", "cp1252")

    show = command(site, "quotaapi.cli.kubectl_quota", "show", "garden-trial/laptops")

    assert b"ucja" in subprocess.check_output(show, cwd=ROOT, timeout=120)


def test_the_web_ui_serves_pages_until_it_is_interrupted(site) -> None:
    with subprocess.Popen(command(site, "quotaapi", "ui"), cwd=ROOT, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            assert process.stdout.readline()
            address = process.stdout.readline().strip()
            cookies = fetch("GET", address).cookies
            assert fetch("GET", address.partition("?")[0], cookies=cookies).status_code == 200
            process.send_signal(signal.SIGINT)
            assert process.wait(STOP_SECONDS) == 128 + signal.SIGINT
        finally:
            process.kill()
