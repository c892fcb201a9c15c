"""Joining again never widens a cluster's permissions, even if a restore has lost its MeteredCluster."""

from collections.abc import Sequence
from unittest.mock import Mock

import pytest

from apis.meta.values import Object
from quotaapi.cli.join.hub import desired_objects
from quotaapi.cli.join.member import JoinFailed, Member
from quotaapi.kube.errors import NotFound
from quotaapi.kube.kube_api import KubeResponse

EAST = Member("east", "quotaapi")


def a_hub_with(identity: Sequence[Object]) -> Mock:
    async def request(_method: str, path: str, **_options: object) -> KubeResponse:
        if path.endswith("/clusterroles"):
            return KubeResponse(200, {"items": [obj for obj in identity if obj["kind"] == "ClusterRole"]})
        if path.startswith("/api/v1/namespaces/"):
            return KubeResponse(200, {"status": {"phase": "Active"}})
        raise NotFound(path)

    return Mock(request=request)


async def test_a_member_keeps_its_namespaces() -> None:
    identity = EAST.identity(["maps"], None)

    assert await desired_objects(a_hub_with(identity), EAST, None) == [EAST.metered_cluster(["maps"]), *identity]


async def test_a_shoot_does_not_become_an_ordinary_member() -> None:
    hub = a_hub_with(EAST.identity([], ("garden-dev", "dev")))

    with pytest.raises(JoinFailed, match="shootRef"):
        await desired_objects(hub, EAST, None)
