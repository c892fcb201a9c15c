"""Puts a proxy that can fall silent in front of an API server.

When run as a program, this module is `quotaapi meter` with watches that notice silence within seconds.
"""

import asyncio
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from unittest.mock import patch

import yaml
from yarl import URL

from quotaapi.cli.meter.command import run
from quotaapi.kube import api_client, informer
from tests.helpers.network.fault_proxy import FaultProxy, fault_proxy


@asynccontextmanager
async def proxied(kubeconfig: Path) -> AsyncIterator[tuple[FaultProxy, Path]]:
    """Runs a proxy for a kubeconfig's server. Yields the proxy, and a kubeconfig that connects through it."""
    config = yaml.safe_load(await asyncio.to_thread(kubeconfig.read_text))
    cluster = config["clusters"][0]["cluster"]
    url = URL(cluster["server"])
    async with fault_proxy(url.port or 443) as proxy:
        cluster["server"] = str(url.with_port(proxy.port))
        path = kubeconfig.with_name(f"proxied-{proxy.port}.kubeconfig")
        path.write_text(yaml.safe_dump(config))
        try:
            yield proxy, path
        finally:
            path.unlink()


if __name__ == "__main__":
    with patch.object(informer, "WATCH_SECONDS", 2), patch.object(api_client, "WATCH_GRACE_SECONDS", 3):
        sys.exit(run(sys.argv[1:]))
