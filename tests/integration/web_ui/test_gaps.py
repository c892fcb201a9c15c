"""The plugin, the web UI and the exports all show a gap in the bill."""

import csv
from datetime import datetime
from pathlib import Path
from urllib.parse import urljoin

import pytest

from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_meter, a_metered_cluster
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, fetch, installed
from tests.helpers.ui.reader import Reader

pytestmark = pytest.mark.integration

START = "2090-12-02T23:00:00Z"
END = "2090-12-03T01:00:00Z"
CELL = f"{START}/{END} east (pods)"


def test_a_gap_is_shown_wherever_the_bill_is(tmp_path: Path, capsys) -> None:
    clock = SetClock(tmp_path / "now", datetime.fromisoformat("2090-12-01T00:00:00Z"))
    with installed(tmp_path, program=clock.program(), arguments=["--currency=EUR"]) as site:
        site.have(a_meter(), a_metered_cluster(), a_claim(metrics={"cost": "1"}, namespace="shop", binding=None))
        cluster = site.api("GET", "meteredclusters/east").json() | {"status": {"meters": [{"name": "pods"}]}}
        site.api("PUT", "meteredclusters/east/status", cluster).raise_for_status()
        for moment in (START, END):
            clock.set(datetime.fromisoformat(moment))
            site.api("PUT", "meteredclusters/east/heartbeat", {"meters": ["pods"]}).raise_for_status()

        def report(*flags: str) -> tuple[str, str]:
            assert site.plugin(ADMIN, "report", "-A", "--from=2090-12-01", "--to=2090-12-03", *flags) == 0
            printed = capsys.readouterr()
            return printed.out, printed.err

        assert mentions(report()[1], "pods", "east", START, END)
        assert column(report("-o", "csv")[0], "gaps") == [CELL]
        assert column(report("-o", "focus")[0], "x_Gaps") == ["", CELL, CELL]
        page = Reader(site.url, ADMIN, "/bill")
        page.shows(".callout", "Pods", "east", START, END)
        exported = fetch("GET", urljoin(page.url, page.control("Export CSV").attrib["href"]), ADMIN)
        assert column(exported.text, "gaps") == [CELL]


def column(text: str, title: str) -> list[str]:
    return [row[title] for row in csv.DictReader(text.splitlines())]
