"""Tables sort, filter, page and export."""

import pytest

from apis.garden.v1beta1.common.amounts import PlainUnit
from apis.meta.types.quantity import nanos_of
from quotaapi.console.web.models.paging import PAGE_SIZE
from quotaapi.console.web.models.tables import Cell, Table, TableColumn, table

Row = tuple[str, str]


def memory_cell(nanos: int) -> Cell:
    unit = PlainUnit.of("memory")
    return Cell(unit.text(nanos) if nanos else "", unit.number(nanos))


COLUMNS = (
    TableColumn[Row]("name", "Name", lambda row: Cell(row[0])),
    TableColumn[Row]("memory", "Memory", lambda row: memory_cell(nanos_of(row[1])), "number", "GiB"),
)
ROWS = [("b", "9Gi"), ("idle", "0"), ("C", "2Ti"), ("a", "512Mi"), ("d", "10Gi")]


def names(found: Table[Row]) -> list[str]:
    return [name for name, _ in found.rows]


@pytest.mark.parametrize(
    ("order", "expected"),
    [
        ("memory", ["a", "b", "d", "C", "idle"]),
        ("-memory", ["C", "d", "b", "a", "idle"]),
        ("unknown", ["a", "b", "C", "d", "idle"]),
    ],
)
def test_amounts_sort_as_numbers_and_empty_cells_come_last(order, expected) -> None:
    assert names(table("t", COLUMNS, ROWS, {"t-sort": order}, order="name")) == expected


def test_the_first_click_on_a_number_shows_the_largest_and_the_second_the_smallest() -> None:
    first = table("t", COLUMNS, ROWS, {}).next_order(COLUMNS[1])
    clicked = table("t", COLUMNS, ROWS, {"t-sort": first})

    assert [clicked.direction(column) for column in COLUMNS] == ["", "descending"]
    assert clicked.next_order(COLUMNS[1]) == "memory"


def test_an_export_has_the_matches_of_all_pages_with_plain_numbers() -> None:
    many = [(f"pod-{number}", "1536Gi") for number in range(PAGE_SIZE + 1)]

    found = table("t", COLUMNS, [*ROWS, *many], {"t": "POD", "t-page": "2"})

    assert found.part.rows == many[-1:]
    assert list(found.exported()) == [["Name", "Memory (GiB)"], *([name, "1536"] for name, _ in many)]


@pytest.mark.parametrize(
    ("metric", "amount", "text"),
    [("cpu", "1200", "1,200"), ("cpu", "250m", "0.25"), ("cost", "1500m", "1.50"), ("cpu", "1m", "<0.01")],
)
def test_an_amount_is_a_plain_number(metric, amount, text) -> None:
    assert PlainUnit.of(metric).text(nanos_of(amount)) == text
