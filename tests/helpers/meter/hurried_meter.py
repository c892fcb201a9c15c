"""When run as a program, this module is `quotaapi meter` with eviction notices that last seconds instead of minutes."""

import sys
from unittest.mock import patch

from quotaapi.cli.meter.command import run
from quotaapi.meter.eviction import budgets, evictor

if __name__ == "__main__":
    with patch.object(budgets, "grace_seconds_of", lambda _quota: 2), patch.object(evictor, "ROUND_SECONDS", 1):
        sys.exit(run(sys.argv[1:]))
