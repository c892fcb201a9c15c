"""Runs `quotaapi meter` with watches that never reach their regular end during a test, even on a slow machine."""

import sys
from unittest.mock import patch

from quotaapi.cli.meter.command import run
from quotaapi.kube import informer

if __name__ == "__main__":
    with patch.object(informer, "WATCH_SECONDS", 600):
        sys.exit(run(sys.argv[1:]))
