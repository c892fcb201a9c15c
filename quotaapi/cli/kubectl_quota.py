"""The entry point of `kubectl quota`. kubectl finds it as `kubectl-quota` on the PATH.

Exit codes: 0 done; 1 refused, unreachable or not confirmed; 2 wrong usage; 3 `why`: an object does not fit;
130 interrupted.
"""

import gc
import signal
import sys
from collections.abc import Sequence

from apis.meta.clock import Clock, utc_now
from quotaapi.cli.kubectl_quota_flags import parse
from quotaapi.cli.parser import GC_THRESHOLDS


def main(argv: Sequence[str] | None = None, clock: Clock = utc_now) -> int:
    try:
        gc.set_threshold(*GC_THRESHOLDS)
        options = parse(argv)
        # The commands take a second to import, which a help or a usage error need not wait for.
        from quotaapi.cli.kubectl_quota_commands import run

        return run(options, clock)
    except KeyboardInterrupt:
        return 128 + signal.SIGINT


if __name__ == "__main__":
    sys.exit(main())
