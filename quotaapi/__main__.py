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

COMMAND_GROUPS = {
    "Getting Started Commands": {
        "demo": "try quotaapi on a temporary server with sample data",
        "observe": "see what your cluster uses, without changing anything in it",
    },
    "Component Commands": {
        "serve": "run the API server",
        "meter": "count a cluster's pods and other objects against quotas",
        "ui": "serve the web UI",
    },
    "Cluster Management Commands": {
        "register": "register a server with a cluster, without Helm",
        "unregister": "remove the registration from the cluster",
        "install-meters": "create or update the built-in Meters",
        "join": "add a member cluster, and print its Helm values",
    },
    "Diagnostic Commands": {
        "doctor": "check an installation, and say how to fix its problems",
        "verify": "check the recorded usage at every revision in etcd's history",
    },
    "Data Commands": {
        "backup": "save a snapshot of etcd to a file",
        "restore": "create a data directory from a backup",
        "export": "write all data to a portable file",
        "import": "load an exported file into an empty store",
    },
    "Other Commands": {"options": "list the connection flags", "version": "print the version"},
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
        "quotaapi",
        description="Quotas and budgets for Kubernetes that span namespaces and clusters.",
        commands=COMMAND_GROUPS,
        usage="COMMAND [options]",
        epilog='Use "quotaapi COMMAND --help" for more information about a command.\n'
        'Use "kubectl quota" to view quotas, usage and the bill.',
    )
    names = [name for group in COMMAND_GROUPS.values() for name in group]
    parser.add_argument("command", choices=names, metavar="COMMAND")
    parser.add_argument("arguments", nargs=argparse.REMAINDER, allow_empty=True, metavar="...")
    if not (sys.argv[1:] if argv is None else argv):
        parser.print_help(sys.stderr)
        return 2
    parsed = parser.parse_args(argv)
    if parsed.command == "options":
        from quotaapi.cli.connection_flags import print_connection_flags

        print_connection_flags()
        return 0
    if parsed.command == "version":
        CommandParser("quotaapi version", description="Print the version.").parse_args(parsed.arguments)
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
