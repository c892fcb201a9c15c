"""The entry point of the command line, `quotaapi COMMAND`."""

import argparse
import gc
import os
import signal
import sys
from collections.abc import Callable, Sequence
from importlib import import_module

from quotaapi import __version__
from quotaapi.cli.parser import GC_THRESHOLDS, CommandParser

_COMMANDS = {
    "demo": "try quotaapi on a temporary server with sample data and the web UI",
    "observe": "see what your cluster uses, without changing anything in it",
    "serve": "run the API server",
    "meter": "count a cluster's pods and other objects against quotas",
    "join": "add another cluster to this installation, and print its Helm values",
    "ui": "serve the web UI",
    "doctor": "check an installation in a cluster, and say how to fix its problems",
    "verify": "check that the recorded usage is correct at every revision in etcd's history",
    "backup": "save a snapshot of etcd to a file",
    "restore": "create a data directory from a backup",
    "export": "write all data to a portable file",
    "import": "load an exported file into an empty store",
    "register": "register this server with a cluster",
    "unregister": "remove the registration from the cluster",
    "install-meters": "create or update the built-in Meters, as the Helm chart does",
    "version": "print the version",
}
_MODULES = {
    "demo": "demo.command",
    "observe": "observe.command",
    "serve": "serve.command",
    "meter": "meter.command",
    "join": "join.command",
    "ui": "ui",
    "doctor": "doctor.command",
    "verify": "verify.command",
    "backup": "backup",
    "restore": "backup",
    "export": "transfer.command",
    "import": "transfer.command",
    "register": "register.command",
    "unregister": "register.command",
    "install-meters": "install_meters",
}


def main(argv: Sequence[str] | None = None) -> int:
    """Runs a command and returns its exit code."""
    if os.getpid() == 1:
        # Linux doesn't deliver a signal to a container's first process unless that process has a handler for
        # it. The servers replace this handler with their own later.
        signal.signal(signal.SIGTERM, lambda signum, _frame: os._exit(128 + signum))
    parser = CommandParser(
        "quotaapi", description="Quotas and budgets for Kubernetes that span namespaces and clusters."
    )
    commands = "\n".join(f"  {name:15} {text}" for name, text in _COMMANDS.items())
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.epilog = f"commands:\n{commands}\n\nUse `quotaapi COMMAND --help` for more information about a command."
    parser.add_argument("command", choices=tuple(_COMMANDS), metavar="COMMAND")
    parser.add_argument("arguments", nargs=argparse.REMAINDER, metavar="...")
    if not (sys.argv[1:] if argv is None else argv):
        parser.print_help(sys.stderr)
        return 2
    parsed = parser.parse_args(argv)
    if parsed.command == "version":
        print(__version__)  # noqa: T201 -- the command's output
        return 0
    try:
        return _run(parsed.command, parsed.arguments)
    except KeyboardInterrupt:  # Servers handle the signal themselves, but only after their imports.
        return 128 + signal.SIGINT


def _run(command: str, arguments: Sequence[str]) -> int:
    gc.set_threshold(*GC_THRESHOLDS)
    # Each command imports only what it needs, since imports are most of the start-up time.
    run: Callable[..., int] = import_module(f"quotaapi.cli.{_MODULES[command]}").run
    if command in ("demo", "doctor", "install-meters", "join", "observe", "serve", "meter", "ui", "verify"):
        return run(arguments)
    return run(command, arguments)  # These modules implement two commands each.


if __name__ == "__main__":
    sys.exit(main())
