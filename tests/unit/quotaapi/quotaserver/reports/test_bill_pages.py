"""Reading all pages of a bill doesn't read the history again for each, and gives the rows of one large page."""

from datetime import timedelta

import pytest

from quotaapi.quotaserver.reports.bill import report
from tests.helpers.in_process.world import World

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
