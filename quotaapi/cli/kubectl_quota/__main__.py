"""Runs the plugin as `python -m quotaapi.cli.kubectl_quota`."""

import sys

from quotaapi.cli.kubectl_quota import main

if __name__ == "__main__":
    sys.exit(main())
