"""Commands import only what they need, since imports are most of their time."""

import subprocess
import sys

import pytest

from tests.helpers.server.process import ROOT

SCRIPT = """
import atexit, importlib, sys
atexit.register(lambda: print(*sys.modules, file=sys.stderr))
sys.exit(importlib.import_module(sys.argv[1]).main(sys.argv[2:]))
"""
HEAVY = {"admission", "aiohttp", "cryptography", "etcd3", "jinja2", "kubernetes", "rich", "storage"}


@pytest.mark.parametrize(
    "command",
    [
        "quotaapi.cli.kubectl_quota --version",
        "quotaapi.cli.kubectl_quota.completion top --s",
        "quotaapi.__main__ ui --help",
    ],
)
def test_a_command_that_does_not_connect_loads_no_heavy_package(command: str) -> None:
    arguments = [sys.executable, "-c", SCRIPT, *command.split()]

    done = subprocess.run(arguments, cwd=ROOT, capture_output=True, text=True, check=True)

    loaded = set(done.stderr.split())
    assert "quotaapi" in loaded
    assert not loaded & HEAVY


def test_the_plugin_starts_without_the_quota_engine_and_the_larger_subcommands() -> None:
    code = "import sys, quotaapi.cli.kubectl_quota.commands, quotaapi.console.plugin.completion; print(*sys.modules)"

    modules = subprocess.check_output([sys.executable, "-c", code], text=True, timeout=120).split()

    unwanted = ("admission.quota.ledgers", "admission.meter_pricing", "quotaapi.console.plugin.why")
    assert [name for name in modules if name.startswith(unwanted)] == []
