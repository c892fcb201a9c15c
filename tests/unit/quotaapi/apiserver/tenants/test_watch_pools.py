"""The watches of Shoots' meters are limited, but nobody else can use them up."""

from contextlib import suppress

from apis.meta.errors import StatusError
from apis.meta.user import UserInfo
from quotaapi.apiserver.tenants.limits import TenantLimits, Tenants, TenantTicket


async def test_each_separate_tenant_gets_its_watches_whatever_the_others_hold() -> None:
    tenants = Tenants("example.com", TenantLimits(all_watches=50))

    def all_watches(name: str, *, is_separate: bool) -> list[TenantTicket]:
        tickets: list[TenantTicket] = []
        with suppress(StatusError):
            for _ in range(100):
                ticket = TenantTicket(tenants, UserInfo(name), is_separate=is_separate)
                ticket.start_watch(1)
                tickets.append(ticket)
        return tickets

    users = [all_watches(f"user-{number}", is_separate=False) for number in range(30)]
    meters = [all_watches(f"system:serviceaccount:quotaapi:shoot-{number}", is_separate=True) for number in range(30)]

    assert not users[-1]
    assert set(map(len, meters)) == {len(users[0])}
