"""A change of a selector counts heavily towards a tenant's write rate, because it makes other requests start over."""

from collections.abc import Callable

from apis.meta.request_cost import TICKET, Ticket
from apis.meta.values import Object
from quotaapi.apiserver.tenants.limits import TenantLimits
from tests.helpers.in_process.world import World, a_world
from tests.helpers.objects.builders import a_claim, a_quota


class CountingTicket(Ticket):
    charged = 0

    def charge(self, size: Callable[[], int]) -> None:
        self.charged += size()


async def allowed_per_second(world: World, obj: Object) -> float:
    ticket = CountingTicket(lambda: None)
    previous = TICKET.set(ticket)
    await world.have(obj)
    TICKET.reset(previous)
    return TenantLimits().writes.rate / ticket.charged


async def test_a_tenant_can_change_two_selectors_a_second() -> None:
    async with a_world() as world:
        world.registry.namespaces.put("garden-dev", {})

        assert 1 < await allowed_per_second(world, a_quota(name="selecting", scope="shared", selects={})) <= 2
        assert await allowed_per_second(world, a_quota(name="bound")) > 20
        assert await allowed_per_second(world, a_claim(binding=None)) > 20
