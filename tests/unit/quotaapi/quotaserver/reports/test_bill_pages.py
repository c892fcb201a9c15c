"""Reading all pages of a bill doesn't read the history again for each, and gives the rows of one large page."""

import asyncio
import re
from datetime import timedelta
from unittest.mock import patch

import pytest

from apis.meta.encoding import codec
from apis.meta.user import UserInfo
from quotaapi.quotaserver.reports.bill import closed_days, report
from tests.helpers.in_process.world import World, start_trials
from tests.helpers.objects.departments import RESEARCH

QUERIES = ["groupBy=namespace", "groupBy=quota", "interval=day", "interval=day&groupBy=item"]


@pytest.fixture(autouse=True)
async def _a_week(world: World) -> None:
    world.wait(days=2)
    await world.correct("refund", "shop", "2026-01-29", "-1.004")
    world.wait(days=7)
    await world.record_days()


def reads(world: World, monkeypatch: pytest.MonkeyPatch) -> list[object]:
    """Returns a list that gets an entry for each range that is read from etcd."""
    found = []
    read_range = world.registry.backend.range

    async def noting(*arguments, **options):
        found.append(arguments)
        return await read_range(*arguments, **options)

    monkeypatch.setattr(world.registry.backend, "range", noting)
    return found


async def first_two_pages(world: World, between) -> list:
    first = await world.read("bills", "limit=1")
    await between()
    second = await world.read("bills", f"limit=1&continue={first.continue_token}")
    return [page.records[0].object() for page in (first, second)]


@pytest.mark.parametrize("asked", QUERIES)
async def test_many_pages_read_no_more_than_one(world: World, monkeypatch, asked: str) -> None:
    found = reads(world, monkeypatch)
    (whole,) = await world.pages("bills", f"from=2026-01-01&{asked}")
    for_one_page = len(found)

    pages = await world.pages("bills", f"from=2026-01-01&{asked}&limit=2")

    assert len(pages) > 2
    assert 0 < len(found) <= 2 * for_one_page
    assert [row for page in pages for row in page["rows"]] == whole["rows"]


@pytest.mark.parametrize("asked", QUERIES)
@pytest.mark.parametrize("limit", [1, 3])
@pytest.mark.parametrize("is_kept", [True, False], ids=["one replica", "another replica for each page"])
async def test_short_stretches_lose_no_row(world: World, monkeypatch, asked: str, limit: int, is_kept: bool) -> None:
    (whole,) = await world.pages("bills", f"from=2026-01-01&{asked}")
    monkeypatch.setattr(report, "PAGES_AHEAD", 2)
    monkeypatch.setattr("quotaapi.quotaserver.reports.bill.pages.PAGES_AHEAD", 2)
    if not is_kept:
        monkeypatch.setattr(report.KeptStretch, "put", lambda _self, _stretch: None)

    pages = await world.pages("bills", f"from=2026-01-01&{asked}&limit={limit}")

    assert [row for page in pages for row in page["rows"]] == whole["rows"]
    assert all(0 < len(page["rows"]) <= limit for page in pages)
    assert all(page | {"rows": []} == whole | {"rows": []} for page in pages)


@pytest.mark.parametrize(("minutes", "is_current"), [(4, False), (6, True)])
async def test_a_later_page_is_at_most_five_minutes_old(world: World, minutes: int, is_current: bool) -> None:
    async def wait() -> None:
        world.now += timedelta(minutes=minutes)

    first, second = await first_two_pages(world, wait)

    assert (second["observedTime"] != first["observedTime"]) == is_current
    assert (second["total"] != first["total"]) == is_current


async def test_a_first_page_is_always_current(world: World) -> None:
    before = await world.pages("bills", "limit=1")
    await world.correct("late", "shop", str(world.now.date()), "-5")

    after = await world.pages("bills", "limit=1")

    assert {float(before[0]["total"]["roundedCost"]) - float(page["total"]["roundedCost"]) for page in after} == {5}


async def test_a_token_gives_no_rows_of_another_scope(world: World) -> None:
    token = (await world.read("bills", "limit=1")).continue_token

    page = await world.read("bills", f"continue={token}", within="speech")

    assert [row["name"] for row in page.records[0].object()["rows"]] == ["speech"]


@pytest.mark.parametrize("asked", ["interval=day", "interval=day&groupBy=item", f"interval=day&quota={RESEARCH}"])
async def test_a_month_is_read_once_for_all_of_its_stretches(world: World, monkeypatch, asked: str) -> None:
    asked = f"from=2026-02-01&{asked}&limit=1"
    monkeypatch.setattr(report, "PAGES_AHEAD", 1)
    monkeypatch.setattr(closed_days, "MIN_ACCOUNTS", 0)
    first = await world.read("bills", asked)
    backend = world.registry.backend

    with (
        patch.object(backend, "read", wraps=backend.read) as read,
        patch.object(backend, "range", wraps=backend.range) as read_range,
    ):
        token = first.continue_token
        days = set()
        while token:
            page = await world.read("bills", f"{asked}&continue={token}")
            days.update(row["date"] for row in page.records[0].object()["rows"])
            token = page.continue_token

    assert len(days) > 5
    assert not re.search("~days|~items", str((read.call_args_list, read_range.call_args_list)))


@pytest.mark.parametrize("asked", ["interval=day&groupBy=item", "interval=day&groupBy=workload"])
async def test_a_day_that_moves_to_the_history_between_two_stretches_keeps_its_rows(
    world: World, monkeypatch, asked: str
) -> None:
    await start_trials(world)
    world.wait(days=3)
    asked = f"from=2026-02-01&{asked}"
    (whole,) = await world.pages("bills", asked)
    monkeypatch.setattr(report, "PAGES_AHEAD", 1)
    rows = []
    token = ""

    while token or not rows:
        page = await world.read("bills", f"{asked}&limit=2&continue={token}")
        rows += page.records[0].object()["rows"]
        token = page.continue_token
        if rows[-1]["date"] == str(world.now.date() - timedelta(2)):
            await world.record_days()

    assert rows == whole["rows"]


async def test_three_users_page_through_their_bills_without_waiting_or_computing_them_again(world: World) -> None:
    sources = world.registry.sources
    tokens = []
    for _ in range(3):
        world.now += timedelta(seconds=1)
        tokens.append((await world.read("bills", "groupBy=item&interval=day&limit=1")).continue_token)

    with patch.object(report, "_read_stretch") as compute:
        async with sources.large_bills_by_item.seat(UserInfo("finance")), asyncio.timeout(60):
            pages = [
                await world.read("bills", f"groupBy=item&interval=day&limit=1&continue={token}") for token in tokens
            ]

    assert not compute.called
    assert len({page.records[0].object()["observedTime"] for page in pages}) == 3


async def test_a_kept_row_takes_a_small_part_of_its_size(world: World) -> None:
    """Otherwise, a few large bills would push each other out of the cache, and a large day wouldn't fit a stretch."""
    await start_trials(world)
    world.wait(days=20)
    (whole,) = await world.pages("bills", "from=2026-02-01&groupBy=item&interval=day")

    with patch.object(report.KeptStretch, "put") as put:
        await world.read("bills", "from=2026-02-01&groupBy=item&interval=day&limit=100")

    (stretch,) = put.call_args.args
    assert sum(len(chunk.data) for chunk in stretch.chunks) * 5 < len(codec.encode(whole["rows"]))
