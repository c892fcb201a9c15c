"""The commands say what they know about their store, print no password, and keep to the log format."""

import asyncio
import re
import subprocess
import sys

import pytest
import requests

from apis.meta.encoding.codec import decode_json
from quotaapi.__main__ import main
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_profile
from tests.helpers.server.process import ROOT, ServerProcess
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration


async def test_only_a_server_that_starts_on_an_empty_store_says_so(own_etcd_url, tmp_path) -> None:
    logs = []
    for name in ("first", "second"):
        with ServerProcess(tmp_path / name, etcd_servers=own_etcd_url) as server:
            # Controllers start after the check.
            await until(lambda: "\nquotaapi_leader 1" in server.request("GET", "/metrics").text)
            server.request("POST", "cloudprofiles", a_profile())
        logs.append(server.log())

    assert any(mentions(line, "empty", "/registry", own_etcd_url) for line in logs[0].splitlines())
    assert not mentions(logs[1], "empty")


async def test_the_first_start_in_a_new_data_directory_does_not_warn(tmp_path) -> None:
    with ServerProcess(tmp_path / "new") as server:
        await until(lambda: "\nquotaapi_leader 1" in server.request("GET", "/metrics").text)

    assert mentions(server.log(), "new store")
    assert not mentions(server.log(), "empty")


def test_every_line_of_a_json_log_is_json(tmp_path) -> None:
    with ServerProcess(tmp_path / "data", arguments=["--logging-format=json"]) as server:
        pass

    messages = [decode_json(line.encode()).value["msg"] for line in server.log().splitlines()]
    assert any(f"serves {server.url}" in message for message in messages)


def test_warnings_and_crashes_are_logged_as_json() -> None:
    program = """
import warnings
from quotaapi.cli.log_format import set_up_logging
set_up_logging("json", "INFO")
warnings.warn("old")
type("Broken", (), {"__del__": lambda self: 1 / 0})()
raise KeyError("bug")
"""
    done = subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, timeout=60, check=False)

    lines = [decode_json(line).value for line in done.stderr.splitlines()]
    assert [line["level"] for line in lines] == ["warning", "error", "fatal"]
    assert "KeyError: 'bug'" in lines[-1]["stacktrace"]
    assert done.returncode == 1


@pytest.mark.parametrize("command", [["serve"], ["verify"], ["backup", "file"]], ids=" ".join)
def test_a_password_in_the_url_of_etcd_is_refused_and_not_printed(command, capsys) -> None:
    with pytest.raises(SystemExit):
        main([*command, "--etcd-servers", "https://a:2379,https://root:hunter,2@b:2379"])

    printed = "".join(capsys.readouterr())
    assert mentions(printed.splitlines()[-1], "--etcd-servers", "password")
    assert "hunter" not in printed


async def test_the_size_limit_of_an_external_etcd_is_exported(own_etcd_url, tmp_path) -> None:
    def limit_in(page: str, metric: str) -> float:
        found = re.search(rf"^{metric} (.+)$", page, re.MULTILINE)
        return float(found[1]) if found else 0

    of_etcd = await asyncio.to_thread(requests.get, f"{own_etcd_url}/metrics", timeout=10)
    limit = limit_in(of_etcd.text, "etcd_server_quota_backend_bytes")
    assert limit

    with ServerProcess(tmp_path, etcd_servers=own_etcd_url) as server:
        await until(lambda: limit_in(server.request("GET", "/metrics").text, "quotaapi_etcd_size_limit_bytes") == limit)
