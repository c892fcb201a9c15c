"""Ctrl-C ends a command without a traceback."""

import signal
import socket
import subprocess
import sys

from tests.helpers.server.process import ROOT

INTERRUPTED_IMPORT = """
import signal, sys
from quotaapi.__main__ import main
signal.signal(signal.SIGINT, signal.default_int_handler)
sys.addaudithook(lambda event, _: event == "import" and "quotaapi.cli.demo" in sys.modules and signal.raise_signal(2))
sys.exit(main(["demo", "--help"]))
"""
PLUGIN = """
import signal, sys
from quotaapi.cli.kubectl_quota import main
signal.signal(signal.SIGINT, signal.default_int_handler)
sys.exit(main())
"""
"""Both restore the handler, since a shell's background jobs inherit that SIGINT is ignored."""


def test_the_demo_ends_quietly_while_it_is_still_loading() -> None:
    command = [sys.executable, "-c", INTERRUPTED_IMPORT]

    done = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)

    assert (done.returncode, done.stderr) == (130, b"")


def test_the_plugin_ends_quietly_while_it_waits_for_the_server() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(60)
        server = f"--server=https://127.0.0.1:{silent.getsockname()[1]}"
        command = [sys.executable, "-c", PLUGIN, "--kubeconfig=/dev/null", "--token=t", server]
        with subprocess.Popen(command, cwd=ROOT, stderr=subprocess.PIPE) as plugin, silent.accept()[0] as connection:
            connection.settimeout(60)
            connection.recv(1)  # Until the handshake has begun, the plugin is still connecting.
            plugin.send_signal(signal.SIGINT)
            _, errors = plugin.communicate()

    assert plugin.returncode == 130
    assert b"Traceback" not in errors
