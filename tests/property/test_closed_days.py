"""A bill from remembered sums is the same as a fresh one, for every reader and whatever has happened in between."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from datetime import timedelta
from unittest.mock import patch

from hypothesis import example, given, settings
from hypothesis import strategies as st

from apis.garden.storage_keys import DAYS
from apis.meta.errors import StatusError
from apis.meta.storage.transaction import Delete, Put, Transaction
from apis.meta.values import Object
from quotaapi.quotaserver.reports.bill import closed_days
from tests.helpers.in_process.world import World, a_world
from tests.helpers.objects.builders import a_binding, a_claim, a_quota
from tests.helpers.objects.departments import RESEARCH, a_team
from tests.helpers.waiting import until

NAMESPACES = ("shop", "speech", "vision")
JANUARY = "from=2026-01-01&to=2026-01-31"
YEAR = "from=2026-01-01"
BILLS: Sequence[tuple[str, dict[str, str]]] = (
    # The widest bills come first, so that their sums are there for the other readers to get by mistake.
    ("", {}),
    (JANUARY, {}),
    # This period ends on the day of the first event. So at midnight its sums change, although its days don't.
    ("from=2026-01-01&to=2026-02-01", {}),
    (YEAR, {}),
    (f"{YEAR}&metrics=cpu", {}),
    (f"{YEAR}&groupBy=quota", {}),
    (f"{YEAR}&groupBy=label:department", {}),
    (f"{YEAR}&groupBy=cluster", {}),
    (f"{YEAR}&groupBy=cluster&interval=day", {}),
    (f"{YEAR}&groupBy=cluster", {"quota": "platform/bound"}),
    (f"{YEAR}&label=team=vision", {}),
    (f"{YEAR}&quota=leads/vision", {}),
    (f"{YEAR}&namespace=vision", {}),
    (YEAR, {"quota": "leads/vision"}),
    (YEAR, {"quota": "platform/bound"}),
    (f"{YEAR}&groupBy=quota", {"quota": RESEARCH}),
    (YEAR, {"within": "vision"}),
    ("", {"within": "vision"}),
)


class Company:
    """Two departments, and the things that can happen to their bill."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.backend = world.registry.backend
        self._changes = 0

    async def found(self) -> None:
        world = self.world
        for name in ("research", "sales"):
            await world.have(a_quota(name=name, namespace="platform", scope="shared", selects={"department": name}))
        await world.have(a_team("vision", "vision"), a_quota(name="bound", namespace="platform"))
        await world.create_namespace("vision", "1", department="research", team="vision")
        await world.create_namespace("speech", "2", department="research")
        await world.create_namespace("shop", "10", department="sales", team="vision")
        await world.have(a_binding(namespace="shop", quotas=["bound"], quota_namespace="platform"))
        await world.have(a_claim("bound", {"cost": "7", "cpu": "1"}, namespace="shop"))
        world.wait(days=3)
        await world.record_days()
        await self.back_up()

    async def hours_pass(self) -> None:
        self.world.wait(hours=5)

    async def midnight(self) -> None:
        self.world.wait(days=1)
        await self.world.record_days()

    async def midnight_without_a_leader(self) -> None:
        self.world.wait(days=1)

    async def month_passes(self) -> None:
        self.world.wait(days=28)
        await self.world.record_days()

    async def leader_catches_up(self) -> None:
        await self.world.record_days()

    async def clock_goes_back(self) -> None:
        self.world.wait(hours=-13)

    async def start_pod(self) -> None:
        await self.world.have(a_claim(self._new_name(), {"cost": "3"}, namespace="vision", binding=None))

    async def correct(self) -> None:
        yesterday = self.world.now.date() - timedelta(1)
        with suppress(StatusError):  # The day may have been pruned.
            await self.world.correct(self._new_name(), "speech", str(yesterday), "-1")

    async def move_namespace(self) -> None:
        await self.world.relabel("speech", department=self._next_department(), team="vision")

    async def move_quota(self) -> None:
        await self.world.delete("quotas", "leads", "vision")
        await self.world.have(a_team("vision", "vision", f"platform/{self._next_department()}"))
        await self.world.follow(*NAMESPACES)

    async def recreate_namespace(self) -> None:
        await self.world.create_namespace("vision", "", department=self._next_department())
        await self.world.follow("vision")

    async def prune(self) -> None:
        """Removes the oldest month, as a leader would whose clock is far ahead."""
        keys = [key for key in self.backend.records if key.startswith(DAYS)]
        oldest = [Delete(key) for key in keys if key.split("/")[1] == keys[0].split("/")[1]]
        await self.backend.commit(Transaction({}, oldest))

    async def back_up(self) -> None:
        self._revision = self.backend.revision
        self._exported = self.backend.records

    async def restore(self) -> None:
        await self.backend.restore(self._revision)
        await self._reload()

    async def import_backup(self) -> None:
        """Replaces the data at a higher revision, and compacts the events before the server sees them."""
        kept = self._exported
        puts = [Put(key, record.body, record.header) for key, record in kept.items() if key != self.world.token.key]
        deletes = [Delete(key) for key in self.backend.records.keys() - kept]
        self.backend.compact(self.backend.write(Transaction({}, [*puts, *deletes])).revision)
        await self._reload()
        await self.back_up()

    async def _reload(self) -> None:
        reflector = self.world.registry.reflector
        loads = reflector.loads
        reflector.force_relist()
        await until(lambda: reflector.loads > loads)

    def _new_name(self) -> str:
        self._changes += 1
        return f"change-{self._changes}"

    def _next_department(self) -> str:
        self._changes += 1
        return ("research", "sales")[self._changes % 2]

    async def bills(self, *, remembering: bool) -> list[list[Object]]:
        with patch.object(closed_days, "MIN_ACCOUNTS", 0 if remembering else 1000):
            return [await self.world.pages("bills", parameters, **scope) for parameters, scope in BILLS]


EVENTS = (
    *("hours_pass", "midnight", "midnight_without_a_leader", "month_passes", "leader_catches_up", "clock_goes_back"),
    *("start_pod", "correct", "move_namespace", "move_quota", "recreate_namespace"),
    *("prune", "back_up", "restore", "import_backup"),
)


@settings(max_examples=settings().max_examples // 3)
@given(st.lists(st.sampled_from(EVENTS), min_size=3, max_size=8))
@example(["prune", "restore", "prune", "import_backup"])
@example(["move_quota", "correct", "midnight", "recreate_namespace", "midnight_without_a_leader"])
@example(["start_pod", "midnight", "clock_goes_back", "restore", "midnight"])
def test_remembered_and_fresh_bills_agree(events: list[str]) -> None:
    async def check() -> None:
        async with a_world() as world:
            company = Company(world)
            await company.found()
            await company.bills(remembering=True)
            for event in events:
                await getattr(company, event)()
                assert await company.bills(remembering=True) == await company.bills(remembering=False), event

    asyncio.run(check())
