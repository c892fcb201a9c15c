"""Tests the bill of a company that, like the demo's, has many pods and a few machines. They ran for ten hours."""

import csv
import re
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest

from tests.helpers.objects.builders import a_claim, a_quota, an_object
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader

pytestmark = pytest.mark.integration

GPU = "requests.nvidia.com/gpu"
LIMITS = {"vision": {GPU: "8", "requests.cpu": "50"}, "trial": {"gpu": "0", "cpu": "20"}}
RUNNING = {
    "vision": {"cost": "10.0004", GPU: "6", "requests.cpu": "40", "requests.memory": "80Gi"},
    "trial": {"cost": "15.39755", "cpu": "2", "memory": "8Gi", "requests.cpu": "1"},
    "shop": {"cost": "1.0006"},
    "web": {"cost": "1.0004"},
}


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    clock = SetClock(directory / "now", datetime(2090, 11, 1, tzinfo=UTC))
    with installed(directory, program=clock.program()) as site:
        for team in RUNNING:
            department = "sales" if team in ("trial", "shop") else team
            site.cluster.add_namespace(team, labels={"team": team, "department": department})
        for team, limits in LIMITS.items():
            site.have(a_quota(name=team, namespace="lab", scope="shared", metrics=limits, selects={"team": team}))
        for team, metrics in RUNNING.items():
            site.have(a_claim("work", metrics, namespace=team, binding=None))
        clock.set(datetime(2090, 11, 1, 10, tzinfo=UTC))
        refund = {"namespace": "trial", "date": "2090-11", "metrics": {"cost": "-153.98"}, "reason": "A free trial."}
        site.have(an_object("Correction", name="refund", spec=refund))
        yield site


def report(site: Installation, capsys: pytest.CaptureFixture[str], *flags: str) -> list[list[str]]:
    assert site.plugin(ADMIN, "report", "-A", "--month=2090-11", *flags) == 0
    return [re.split(" {3,}", line) for line in capsys.readouterr().out.splitlines()]


def test_the_web_ui_shows_pods_first_and_machines_apart(site) -> None:
    page = Reader(site.url, ADMIN, "/bill")

    assert page.texts(".totals li")[2:] == ["GPU hours 60.00", "CPU hours 410.00", "Memory 800.00 GiB hours"]
    page.shows("#machines", "Machine CPU hours: 20.00", "Machine memory: 80.00")
    assert list(page.rows()[-1].items())[3:8] == [
        ("GPU hours", "60.00"),
        ("CPU hours", "410.00"),
        ("Memory", "800.00"),
        ("Machine CPU hours", "20.00"),
        ("Machine memory", "80.00"),
    ]


def test_the_plugin_shows_pods_first_and_machines_apart(site, capsys) -> None:
    _, headings, *_, total = report(site, capsys)

    assert list(zip(headings[2:7], total[2:7], strict=True)) == [
        ("GPU HOURS", "60.00"),
        ("CPU HOURS", "410.00"),
        ("MEMORY GIB HOURS", "800.00"),
        ("MACHINE CPU HOURS", "20.00"),
        ("MACHINE MEMORY GIB HOURS", "80.00"),
    ]


@pytest.mark.parametrize(
    ("word", "row"),
    [
        ("gpu", ["lab/vision", "6.00", "8.00", "2.00"]),
        ("cpu", ["lab/vision", "40.00", "50.00", "10.00"]),
        ("machine-cpu", ["lab/trial", "2.00", "20.00", "18.00"]),
    ],
)
def test_unused_quota_is_about_pods_unless_machines_are_chosen(site, capsys, word: str, row: list[str]) -> None:
    assert report(site, capsys, f"--unused={word}")[1:] == [row]


def test_the_web_ui_offers_no_unused_quota_that_is_all_zeros(site) -> None:
    page = Reader(site.url, ADMIN, "/bill?by=quota&metric=gpu&bill-sort=-unused")

    assert [page.rows()[0][title] for title in ("Quota", "Unused")] == ["lab/vision", "2"]
    assert "Machine GPUs" not in page.text()
    page.press("Unused Machine CPUs")
    assert [page.rows()[0][title] for title in ("Quota", "Unused")] == ["lab/trial", "18"]


def test_a_credit_keeps_its_amount_in_the_bill_by_department(site, capsys) -> None:
    assert "-153.98" in [row["Cost"] for row in Reader(site.url, ADMIN, "/bill?by=label:department").rows()]
    assert ["sales", "-153.98"] in [row[:2] for row in report(site, capsys, "--by=label:department")]


def test_an_export_names_the_hardware_of_machines_apart_from_that_of_pods(site, capsys) -> None:
    def exported(*flags: str) -> list[dict[str, str]]:
        return list(csv.DictReader(line for (line,) in report(site, capsys, "-o", "csv", *flags)))

    trial = next(row for row in exported() if row["namespace"] == "trial")

    assert (trial["machine cpu hours"], trial["requests.cpu hours"]) == ("20", "10")
    assert "exclusive machine cpu hours" in exported("--by=quota")[0]
    assert exported("--unused=machine-cpu")[0]["average machine cpu"] == "2.00"
    assert exported("--unused=cpu")[0]["average requests.cpu"] == "40.00"
