"""When run as a program, this module is `quotaapi serve` with a write limit for tenants that hardly refills.

The number of writes that succeed then depends only on their cost, and not on the speed of the machine.
"""

import sys
from unittest.mock import patch

from quotaapi.apiserver.composition import server
from quotaapi.apiserver.tenants.fair_sharing import Limit
from quotaapi.apiserver.tenants.limits import TenantLimits
from quotaapi.cli.serve.command import run

BURST_BYTES = 110_000
PROGRAM = ("-m", __name__)

if __name__ == "__main__":
    limits = TenantLimits(writes=Limit(seats=8, rate=1, burst=BURST_BYTES), wait_seconds=0.1)
    with patch.object(server, "TenantLimits", lambda: limits):
        sys.exit(run(sys.argv[2:]))
