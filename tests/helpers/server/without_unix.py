"""Runs a module without the parts of Python that Windows lacks: `python -m THIS MODULE ARGUMENT...`.

This finds imports and calls that would fail there. It doesn't imitate Windows' paths, console or sockets.
"""

import asyncio
import os
import runpy
import signal
import sys
from unittest.mock import patch

MODULES = ("uvloop", "fcntl", "grp", "pty", "pwd", "readline", "resource", "syslog", "termios", "tty")
ATTRIBUTES = {
    os: ("fchmod", "fork", "geteuid", "getuid", "killpg", "memfd_create", "setsid", "sysconf", "uname"),
    signal: ("SIGALRM", "SIGHUP", "SIGKILL", "SIGPIPE", "SIGQUIT", "SIGUSR1", "SIGWINCH", "alarm"),
}


def main() -> None:
    for module, names in ATTRIBUTES.items():
        for name in names:
            vars(module).pop(name, None)
    # A shell starts background jobs with Ctrl-C ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    sys.argv.pop(0)
    with (
        patch.dict(sys.modules, dict.fromkeys(MODULES)),
        patch.object(asyncio.SelectorEventLoop, "add_signal_handler", side_effect=NotImplementedError),
        patch.object(asyncio.SelectorEventLoop, "add_reader", side_effect=NotImplementedError),
    ):
        runpy.run_module(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
