"""The entry point of `kubectl quota`, which kubectl finds as `kubectl-quota` on the PATH.

The exit codes are:

    0    success
    1    the request was refused, the server was unreachable, or the user didn't confirm
    2    usage error
    3    `why` found that the objects don't fit
    4    `why` found that the objects may not fit
    130  interrupted
"""

import signal
import sys
from collections.abc import Sequence
from io import TextIOWrapper

from apis.meta.clock import Clock, utc_now
from quotaapi.cli.kubectl_quota.flags import parse
from quotaapi.cli.parser import collect_garbage_rarely


def main(argv: Sequence[str] | None = None, clock: Clock = utc_now) -> int:
    try:
        collect_garbage_rarely()
        if isinstance(sys.stdout, TextIOWrapper):
            # On Windows, a pipe has a legacy encoding, which lacks most characters.
            sys.stdout.reconfigure(errors="backslashreplace")
        options = parse(argv)
        # Importing the commands takes a second, which shouldn't delay the help or a usage error.
        from quotaapi.cli.kubectl_quota.commands import run

        return run(options, clock)
    except KeyboardInterrupt:
        return 128 + signal.SIGINT
