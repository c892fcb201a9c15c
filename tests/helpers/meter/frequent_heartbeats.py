"""When run as a program, this module is `quotaapi meter` for a server whose clock the test moves quickly."""

import sys
from unittest.mock import patch

from quotaapi.cli.meter.command import run
from quotaapi.meter.controller import claim_sync
from quotaapi.meter.status import delays, heartbeats

if __name__ == "__main__":
    with (
        patch.multiple(heartbeats, INTERVAL_SECONDS=0, _DELAYED_INTERVAL_SECONDS=0, _CHECK_SECONDS=0.05),
        patch.object(delays, "_ORDINARY_SECONDS", 0),
        patch.object(claim_sync, "LONGEST_PAUSE_SECONDS", 1),
    ):
        sys.exit(run(sys.argv[1:]))
