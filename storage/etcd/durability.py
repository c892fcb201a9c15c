"""Releases of etcd that may lose an answered write.

A single member of these releases answers a write before it is on disk (etcd issue 14370, fixed in
3.4.21 and 3.5.5). If it is killed at that instant, it restarts without its last answered
transaction. 3.5.1 can also lose an earlier one and keep those that follow (seen once in 87 kills).
Balances can then be wrong until the next recount.
"""

import asyncio
import re

_VERSION = re.compile(rb"etcd Version: (\d+)\.(\d+)\.(\d+)")


def answers_before_it_is_durable(version: tuple[int, int, int]) -> bool:
    return version < (3, 4, 21) or (3, 5, 0) <= version < (3, 5, 5)


async def durability_warning(binary: str, *, timeout_seconds: float = 5.0) -> str:
    """A warning for operators of this etcd; empty if it is safe, or if its version is unknown."""
    process = await asyncio.create_subprocess_exec(
        binary, "--version", stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.DEVNULL
    )
    try:
        async with asyncio.timeout(timeout_seconds):
            output, _ = await process.communicate()
    except TimeoutError:
        process.kill()
        await process.wait()
        return ""
    found = _VERSION.search(output)
    if found is None:
        return ""
    major, minor, patch = (int(part) for part in found.groups())
    if not answers_before_it_is_durable((major, minor, patch)):
        return ""
    return (
        f"etcd {major}.{minor}.{patch} may lose acknowledged writes when it is killed or loses "
        "power; for more than trying, set QUOTAAPI_ETCD to 3.5.5 or newer, or use --etcd-servers"
    )
