"""Reads the charges that the server stores with each object, directly from etcd."""

import asyncio

from apis.garden.storage_keys import parse_object_key, resource_prefix
from tests.helpers.etcd.backend import open_backend


def charges(etcd_url: str, prefix: str = "/registry") -> dict[str, dict[str, str]]:
    """Returns the stored charge of every Shoot, keyed by the Shoot's name."""
    return asyncio.run(_charges(etcd_url, prefix))


async def _charges(etcd_url: str, prefix: str) -> dict[str, dict[str, str]]:
    async with open_backend([etcd_url], prefix=prefix) as backend:
        page = await backend.range(resource_prefix("shoots"))
    found = {}
    for record in page.records:
        parsed = parse_object_key(record.key)
        assert parsed is not None
        found[parsed[2]] = dict(record.header.charge or {})
    return found
