"""No report costs the product of two sizes that a department admin controls."""

from dataclasses import replace

import pytest

from apis.garden.v1beta1.common.fields import MAX_METRICS
from apis.meta.errors import StatusError
from quotaapi.quotaserver.reports.bill import pages as bill_pages
from quotaapi.quotaserver.reports.bill import report
from quotaapi.quotaserver.reports.bill.query import BillQuery
from quotaapi.quotaserver.reports.scope import ReportScope
from tests.helpers.in_process.world import START, World
from tests.helpers.pace import times_longer

NAMES = [f"example.com/{number}" for number in range(6776)]


def test_filtering_by_many_metrics_takes_no_longer_than_by_one() -> None:
    one = BillQuery(ReportScope(), START, START.date(), START.date(), metrics=frozenset(NAMES[:1]))
    many = replace(one, metrics=frozenset(NAMES[:MAX_METRICS]))

    assert times_longer(lambda: list(map(many.has_metric, NAMES)), lambda: list(map(one.has_metric, NAMES))) < 10


@pytest.mark.parametrize(
    ("plural", "longest", "more"),
    [
        pytest.param("bills", "metrics=" + ",".join(NAMES[:MAX_METRICS]), ",cost", id="metrics"),
        pytest.param("usagereports", "groupBy=object&within=" + "creator=".ljust(1024, "x"), "x", id="within"),
    ],
)
async def test_a_parameter_has_a_maximum_length(world: World, plural: str, longest: str, more: str) -> None:
    assert (await world.read(plural, longest)).records
    with pytest.raises(StatusError, match="at most") as raised:
        await world.read(plural, longest + more)

    assert raised.value.code == 400


@pytest.mark.parametrize("max_bytes", [1, 100])
@pytest.mark.parametrize("rows", ["groupBy=namespace", "interval=day", "interval=day&groupBy=quota"])
async def test_a_page_with_many_amounts_ends_early_and_loses_no_row(world: World, monkeypatch, rows, max_bytes) -> None:
    world.wait(days=2)
    (whole,) = await world.pages("bills", rows)
    monkeypatch.setattr(report, "MAX_PAGE_BYTES", max_bytes)
    monkeypatch.setattr(bill_pages, "MAX_PAGE_BYTES", max_bytes)

    pages = await world.pages("bills", rows)

    assert len(pages) > 1
    assert [row for page in pages for row in page["rows"]] == whole["rows"]
    assert all(page["total"] == whole["total"] for page in pages)
