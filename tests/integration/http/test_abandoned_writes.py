"""A tenant's write keeps its seat until it has ended, and takes nothing from exempt users."""

import asyncio
from unittest.mock import Mock

from apis.group import GROUP
from quotaapi.apiserver.tenants.fair_sharing import Limit
from quotaapi.apiserver.tenants.limits import TenantLimits, Tenants
from tests.helpers.facts import mentions
from tests.helpers.fakes.clock import time_out
from tests.helpers.in_process.http_server import QUOTAS, Permissive, http_server
from tests.helpers.objects.builders import a_quota
from tests.helpers.waiting import until


async def test_an_abandoned_write_only_holds_up_its_own_tenant(certificates) -> None:
    limits = TenantLimits(writes=Limit(seats=1), wait_seconds=0.01)
    tenants = Tenants(GROUP, limits)
    authorizer = Permissive()
    async with http_server(certificates, max_writes=1, authorizer=authorizer, tenants=tenants) as server:
        go = asyncio.get_running_loop().create_future()
        hold = Mock(side_effect=lambda: asyncio.shield(go))
        server.quotas.before_write = hold
        quota = a_quota(namespace="ns")

        create = server.session.post(f"{QUOTAS}?timeout=10s", json=quota)
        abandoned = await time_out(create, 10, once=lambda: hold.called)
        second = await server.session.post(f"{QUOTAS}?timeout=10s", json=quota)
        read = await server.session.get(QUOTAS)
        authorizer.exempts = True
        exempt = await server.session.post(QUOTAS, json=[])
        authorizer.exempts = False
        go.set_result(None)

        assert (abandoned.status, read.status, exempt.status) == (504, 200, 400)
        assert (second.status, second.headers["Retry-After"]) == (429, "1")
        assert mentions((await second.json())["message"], "alice", "bypass", f"tenantlimits.{GROUP}")
        await until(lambda: tenants.memory.free == limits.all_request_bytes)
        assert (await server.session.post(QUOTAS, json=quota)).status == 409
