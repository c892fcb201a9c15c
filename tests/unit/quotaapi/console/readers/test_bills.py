"""The clients' reader of the bill, and the plugin's tables and files."""

import csv
import io
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from typing import Any

import pytest
from rich.console import Console

from apis.meta.values import Object
from quotaapi.console.client.calls import GROUP_PATH, ConsoleError
from quotaapi.console.exports import focus
from quotaapi.console.exports.bill_export import exported
from quotaapi.console.model.bill_values import parse_bill
from quotaapi.console.model.periods import DayRange
from quotaapi.console.plugin.bill import report
from quotaapi.console.plugin.output.view import View
from quotaapi.console.plugin.session import Session
from quotaapi.console.readers.bills import BillQuery, read_bills
from quotaapi.kube.errors import Forbidden
from quotaapi.kube.kube_api import KubeResponse
from tests.helpers.objects.builders import a_quota

NOVEMBER = DayRange.month(date(2026, 11, 1))
DISK = "example.com/disk"
CORRECTION = {"name": "typo", "namespace": "blue", "date": "2026-11-09", "reason": "=cmd()", "createdBy": "ada"}


def a_bill(**fields: object) -> Object:
    return {
        "from": "2026-11-01",
        "to": "2026-11-30",
        "observedTime": "2026-12-01T00:00:00Z",
        "groupBy": "namespace",
        "units": {DISK: "Bytes", "cost": "Money"},
        "restricted": [DISK],
        **fields,
    }


CORRECTED = a_bill(
    currency="EUR",
    rows=[
        {"name": "blue", "spent": {"cost": "3.004", DISK: str(3 * 2**30)}, "roundedCost": "3.01"},
        {"name": "blue", "spent": {"cost": "-1.5"}, "roundedCost": "-1.50", "correction": CORRECTION},
        {"name": "red", "spent": {"cost": "1.004"}, "roundedCost": "1.00"},
    ],
    total={"spent": {"cost": "2.508", DISK: str(3 * 2**30)}, "roundedCost": "2.51"},
)


@dataclass
class Answers:
    """A client that has an answer for each path, or for each path and continue token. All else is forbidden."""

    bodies: Mapping[str, Object]
    timeout_seconds: float = 1.0

    async def request(
        self, _method: str, path: str, _body: object, *, query: Mapping[str, str] | None = None, **_options: object
    ) -> KubeResponse:
        key = path.removeprefix(f"{GROUP_PATH}/") + (query or {}).get("continue", "")
        if key not in self.bodies:
            raise Forbidden(key, KubeResponse(403, {}))
        return KubeResponse(200, self.bodies[key])


def a_session(bodies: Mapping[str, Object], namespace: str = "") -> Session:
    client: Any = Answers(bodies)
    return Session(client, namespace)


def a_list(*items: Object, token: str = "") -> Object:
    return {"metadata": {"resourceVersion": "1", "continue": token}, "items": list(items)}


def test_a_narrow_table_keeps_the_corrections_and_the_servers_rounding() -> None:
    printed = io.StringIO()
    view = View(Console(file=printed, force_terminal=True, width=60, color_system=None))

    report.print_tables([parse_bill(CORRECTED)], NOVEMBER, view)

    assert printed.getvalue().splitlines()[1:] == [
        "NAMESPACE   COST EUR   EXAMPLE.COM/DISK GIB HOURS",
        "blue        3.01       3.00",
        "blue        -1.50      0.00",
        "  Correction for 2026-11-09, by ada: =cmd()",
        "red         1.00       0.00",
        "(total)     2.51       3.00",
    ]


def test_the_csv_has_numbers_and_no_formulas(capsys: pytest.CaptureFixture[str]) -> None:
    report.print_csv(exported(parse_bill(CORRECTED)))

    rows = csv.DictReader(io.StringIO(capsys.readouterr().out))
    assert [(row["cost EUR"], row[f"{DISK} GiB hours"], row["reason"]) for row in rows] == [
        ("3.01", "3", ""),
        ("-1.50", "0", "'=cmd()"),
        ("1.00", "0", ""),
    ]


@pytest.mark.parametrize(
    ("readable", "expected"),
    [
        (["top/research", "lab/vision", "lab/speech"], ["top/research"]),
        (["lab/vision", "lab/speech", "lab/interns"], ["lab/speech", "lab/vision"]),
    ],
)
async def test_quota_rights_give_a_bill_for_each_top_most_quota(readable: list[str], expected: list[str]) -> None:
    parents = {"vision": "top/research", "speech": "top/research", "interns": "lab/vision"}
    quotas = [a_quota(name=name, namespace="lab", parent=parent) for name, parent in parents.items()]
    bodies = {f"namespaces/{name.replace('/', '/quotas/')}/bill": a_list(CORRECTED) for name in readable}
    session = a_session({**bodies, "namespaces/lab/quotas": a_list(*quotas)}, "lab")

    bills = await read_bills(session, BillQuery())

    assert [bill.quota for bill in bills] == expected


def test_bills_that_may_overlap_are_not_written_to_one_file() -> None:
    bills = [parse_bill(CORRECTED, quota=name) for name in ("lab/speech", "lab/vision")]

    with pytest.raises(ConsoleError, match="--quota"):
        report.only_bill(bills)


def test_a_file_that_covers_only_one_quota_says_so(capsys: pytest.CaptureFixture[str]) -> None:
    report.only_bill([parse_bill(CORRECTED, quota="lab/speech")])

    assert "lab/speech" in capsys.readouterr().err


def a_day(day: str, **fields: object) -> Object:
    return a_bill(rows=[{"name": "blue", "date": day, "spent": {"cost": "0.004"}}], **fields)


async def test_focus_has_the_exact_costs_of_all_pages(capsys: pytest.CaptureFixture[str]) -> None:
    pages = {
        "bills": a_list(a_day("2026-11-01"), token="-2"),
        "bills-2": a_list(a_day("2026-11-02"), token="-3"),
        "bills-3": a_list(a_day("2026-11-03")),
    }

    await report.print_focus(a_session(pages), BillQuery(), NOVEMBER, None, "USD")

    rows = list(csv.DictReader(io.StringIO(capsys.readouterr().out)))
    assert sum(Decimal(row["BilledCost"]) for row in rows) == Decimal("0.012")
    assert {row["BillingCurrency"] for row in rows} == {"USD"}


async def test_focus_shows_the_warnings_of_all_pages_once(capsys: pytest.CaptureFixture[str]) -> None:
    pages = {
        "bills": a_list(a_day("2026-11-01", warnings=["early"]), token="-2"),
        "bills-2": a_list(a_day("2026-11-02", warnings=["early", "late"]), token="-3"),
        "bills-3": a_list(a_day("2026-11-03", warnings=["late"])),
    }

    await report.print_focus(a_session(pages), BillQuery(), NOVEMBER, None, "USD")

    errors = capsys.readouterr().err
    assert (errors.count("early"), errors.count("late")) == (1, 1)


@pytest.mark.parametrize(("of_server", "given"), [("", ""), ("EUR", "USD")])
async def test_focus_needs_exactly_one_currency(of_server: str, given: str, capsys: pytest.CaptureFixture[str]) -> None:
    session = a_session({"bills": a_list(a_day("2026-11-01", currency=of_server))})

    with pytest.raises(ConsoleError, match="--currency"):
        await report.print_focus(session, BillQuery(), NOVEMBER, None, given)

    assert capsys.readouterr().out == ""


def test_a_report_keeps_gpu_hours_without_a_limit_and_drops_columns_of_zeros() -> None:
    gpus = "requests.nvidia.com/gpu"
    spent = {"cost": "1", gpus: "0.334", "requests.cpu": "0.001"}
    bill = a_bill(
        currency="EUR",
        units=dict.fromkeys(spent, "Plain"),
        restricted=["requests.cpu"],
        rows=[{"name": name, "spent": spent, "roundedCost": "1.00"} for name in "abc"],
        total={"spent": {"cost": "3", gpus: "1.002", "requests.cpu": "0.003"}, "roundedCost": "3.00"},
    )
    printed = io.StringIO()

    report.print_tables([parse_bill(bill)], NOVEMBER, View(Console(file=printed)))

    _, heading, *rows, total = (line.split() for line in printed.getvalue().splitlines())
    assert heading == ["NAMESPACE", "COST", "EUR", "GPU", "HOURS"]
    assert sum(Decimal(row[2]) for row in rows) == Decimal(total[2]) == 1


def an_item(cluster: str, quantity: str, price: str, cost: str) -> Object:
    item = {"metric": "gpu", "cluster": cluster, "quantity": quantity, "unit": "GPU hours", "unitPrice": price}
    return {"name": "GPUs", "item": item, "spent": {"cost": cost}, "roundedCost": cost}


ITEMS = [
    an_item("east", "0.333333333", "30", "10.00"),
    an_item("west", "4000", "0.005", "20.00"),
    an_item("west", "7", "0", "0.00") | {"spent": {}},
    {"name": "Other", "spent": {"cost": "1"}, "roundedCost": "1.00"},
    {
        "name": "Other",
        "spent": {"cost": "-40"},
        "roundedCost": "-40.00",
        "correction": CORRECTION | {"date": "2026-10"},
    },
]


def test_line_items_can_be_recomputed_even_on_a_narrow_terminal() -> None:
    bill = a_bill(groupBy="item", rows=ITEMS, total={"spent": {"cost": "-9"}, "roundedCost": "-9.00"})
    printed = io.StringIO()
    view = View(Console(file=printed, force_terminal=True, width=50, color_system=None))

    report.print_tables([parse_bill(bill)], NOVEMBER, view)

    assert printed.getvalue().splitlines()[1:] == [
        "ITEM           CLUSTER   QUANTITY    UNIT        PRICE   COST",
        "GPUs           west      4000.0000   GPU hours   0.005   20.00",
        "GPUs           east      0.3333      GPU hours   30.00   10.00",
        "Other                                                    1.00",
        "GPUs           west      7.0000      GPU hours   0.00    0.00",
        "(correction)                                             -40.00",
        "  Correction for 2026-10 in blue, by ada: =cmd()",
        "(total)                                                  -9.00",
    ]


def test_half_a_cent_is_rounded_alike_in_a_credit_and_its_undo() -> None:
    unit = parse_bill(CORRECTED).unit("cost")

    assert [report.amount_text(nanos, unit) for nanos in (-1_005_000_000, 1_005_000_000)] == ["-1.01", "1.01"]


def test_an_empty_remainder_is_left_out() -> None:
    credit = {"name": "", "spent": {"cost": "-1"}, "correction": CORRECTION}
    bill = parse_bill(a_bill(groupBy="workload", rows=[{"name": "", "spent": {"cost": "0"}}, credit]))

    assert bill.listed_rows == [bill.rows[1]]


def test_focus_has_a_price_for_all_usage_and_marks_the_correction_of_an_earlier_month() -> None:
    bill = a_bill(groupBy="item", rows=[row | {"date": "2026-11-02", "namespace": "blue"} for row in ITEMS])

    rows = focus.focus_rows(parse_bill(bill), "EUR")

    *usage, credit = (dict(zip(focus.COLUMNS, row, strict=True)) for row in rows)
    columns = ("PricingQuantity", "PricingUnit", "ListUnitPrice", "ListCost", "BilledCost", "x_Cluster")
    assert [[row[column] for column in columns] for row in usage] == [
        ["0.333333333", "GPU-Hours", "30.00", "9.99999999", "10.00", "east"],
        ["4000.0", "GPU-Hours", "0.005", "20.0", "20.00", "west"],
        ["7.0", "GPU-Hours", "0.00", "0.0", "0.00", "west"],
        ["1.0", "Units", "1.00", "1.0", "1.00", None],
    ]
    assert (credit["ChargeClass"], credit["ChargePeriodStart"]) == ("Correction", "2026-10-01T00:00:00Z")
    assert credit["ChargePeriodEnd"] == credit["BillingPeriodStart"] == "2026-11-01T00:00:00Z"


@pytest.mark.parametrize(
    ("unit", "spelled"),
    [
        ("machine hours", "Machine-Hours"),
        ("load balancer hours", "Load Balancer-Hours"),
        ("100 GiB hours", "100 GiB Hours"),
        ("kB hours", "KB-Hours"),
    ],
)
def test_focus_capitalizes_its_units(unit: str, spelled: str) -> None:
    row = an_item("east", "1", "1", "1.00") | {"date": "2026-11-02", "namespace": "blue"}
    row["item"]["unit"] = unit

    (cells,) = focus.focus_rows(parse_bill(a_bill(groupBy="item", rows=[row])), "EUR")

    assert dict(zip(focus.COLUMNS, cells, strict=True))["PricingUnit"] == spelled
