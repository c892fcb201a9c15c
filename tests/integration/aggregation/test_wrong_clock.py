"""A real server whose node's clock is wrong."""

from datetime import timedelta
from pathlib import Path

import pytest

from apis.meta.clock import utc_now
from tests.helpers.objects.builders import a_claim
from tests.helpers.server.aggregated import BehindCluster

pytestmark = pytest.mark.integration

_SERVE = """
import sys
from datetime import datetime, timedelta
from pathlib import Path
from apis.meta import clock
from quotaapi.cli.serve.command import run

ahead = Path(sys.argv[1])

class WrongTime:
    def now(zone):
        return datetime.now(zone) + timedelta(hours=ahead.stat().st_size)

clock.datetime = WrongTime
sys.exit(run(sys.argv[3:]))
"""
"""Serves with a wall clock that is one hour ahead for each byte in a file."""


async def test_spending_does_not_follow_the_clock(
    authorities, the_cluster, cluster_kubeconfig, etcd_url, tmp_path: Path
) -> None:
    ahead = tmp_path / "ahead"
    ahead.write_bytes(bytes(2))
    pair = authorities.users.client("operator", "users")
    claims = "namespaces/garden/quotaclaims"
    with BehindCluster(
        tmp_path / "data",
        authorities=authorities,
        kubeconfig=cluster_kubeconfig,
        etcd_servers=etcd_url,
        program=("-c", _SERVE, str(ahead)),
    ) as server:
        start = utc_now()
        claim = a_claim("train", {"cost": "3600"}, namespace="garden", binding=None)
        status, created = await server.ask(claims, pair=pair, method="POST", body=claim)
        assert status == 201
        ahead.write_bytes(bytes(12))
        assert (await server.ask(f"{claims}/train", pair=pair, method="DELETE"))[0] == 200
        _, bills = await server.ask(f"bills?from={start.date() - timedelta(1)}", pair=pair)
        end = utc_now()

    assert created["metadata"]["creationTimestamp"] <= f"{end:%FT%TZ}"
    assert 0 < float(bills["items"][0]["total"]["spent"]["cost"]) <= (end - start).total_seconds()
