"""After any sequence of Corrections, the web UI, the plugin and the exports agree with the API.

Each example has its own department, and its own three months on the server's clock. In the second month, one of the
department's namespaces stops spending, and another gets a child quota. The Corrections are made in the third.
"""

import csv
import io
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import ROUND_DOWN, ROUND_HALF_UP, Decimal
from itertools import count
from typing import NamedTuple

import pytest
from hypothesis import HealthCheck, Phase, example, given, settings
from hypothesis import strategies as st

from tests.helpers.clients.api import Object
from tests.helpers.objects.builders import a_claim, a_quota, an_object
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.ui.totals import number_in, wrong_totals

pytestmark = pytest.mark.integration

CENT = Decimal("0.01")
YEARS = count(2090)
HOURLY = {"robots": Decimal("41.0073"), "arms": Decimal("0.3339"), "stopped": Decimal("7.0001")}
DAILY = 24 * (HOURLY["robots"] + HOURLY["arms"])


class Step(NamedTuple):
    """A Correction of `cents`. The amount 0 stands for an undo of the latest Correction that is still in effect."""

    namespace: str
    when: str
    cents: int
    changes_budgets: bool = True


STEPS = st.builds(
    Step,
    st.sampled_from(list(HOURLY)),
    st.sampled_from(["11", "11-03", "12", "12-02"]),
    st.just(0) | st.integers(-90_000, 90_000),
    st.booleans(),
)


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    return SetClock(tmp_path_factory.mktemp("clock") / "now", datetime(2090, 1, 1, tzinfo=UTC))


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, clock: SetClock) -> Iterator[Installation]:
    with installed(tmp_path_factory.mktemp("ui"), program=clock.program(), arguments=["--currency=EUR"]) as site:
        site.cluster.may = lambda _review: True
        yield site


@dataclass
class Department:
    site: Installation
    year: int

    @property
    def name(self) -> str:
        return f"lab-{self.year}"

    @property
    def quota(self) -> str:
        return f"garden-trial/{self.name}"

    def spend_until_december(self, clock: SetClock) -> None:
        clock.set(datetime(self.year, 10, 31, tzinfo=UTC))
        quota = a_quota(name=self.name, scope="shared", selects={"department": self.name})
        quota["spec"]["budget"] = {"period": "Month", "metrics": {"cost": "100000"}}
        self.site.have(quota)
        for team, cost in HOURLY.items():
            self.site.cluster.add_namespace(f"{team}-{self.year}", labels={"department": self.name, "team": team})
            self.site.have(a_claim(metrics={"cost": str(cost)}, namespace=f"{team}-{self.year}", binding=None))
        clock.set(datetime(self.year, 11, 8, tzinfo=UTC))
        self.stop("stopped")
        self.site.have(
            a_quota(
                name=f"child-{self.year}",
                namespace="teams",
                scope="shared",
                selects={"team": "robots"},
                parent=self.quota,
            )
        )
        clock.set(datetime(self.year, 12, 11, 12, tzinfo=UTC))
        self.stop("robots", "arms")

    def stop(self, *teams: str) -> None:
        for team in teams:
            self.site.api("DELETE", f"namespaces/{team}-{self.year}/quotaclaims/claim").raise_for_status()

    def correct(self, steps: Sequence[Step]) -> list[Object]:
        """Returns the Corrections that the server has accepted. It may only refuse those that credit too much."""
        accepted = []
        in_effect: list[str] = []
        for number, step in enumerate(steps):
            name = f"{self.name}-{number}"
            spec: Object = {"reason": "A test."}
            if step.cents:
                spec |= {"namespace": f"{step.namespace}-{self.year}", "date": f"{self.year}-{step.when}"}
                spec["metrics"] = {"cost": str(Decimal(step.cents) / 100)}
                spec |= {} if step.changes_budgets else {"quotas": []}
            elif in_effect:
                spec["undoes"] = in_effect.pop()
            else:
                continue
            answer = self.site.api("POST", "corrections", an_object("Correction", name=name, spec=spec))
            assert answer.status_code in ((201, 422) if step.cents < 0 else (201,)), answer.text
            if answer.ok:
                accepted.append(answer.json())
                in_effect += [name] if step.cents else []
        return accepted

    def total(self, to: str) -> Object:
        (bill,) = self.site.api("GET", f"bills?quota={self.quota}&to={self.year}-{to}").json()["items"]
        return dict(bill["total"])

    def page(self, path: str) -> Reader:
        return Reader(self.site.url, self.site.user(self.name), path)


def in_cents(amount: Decimal | str) -> Decimal:
    return Decimal(amount).quantize(CENT, ROUND_HALF_UP)


def check_budget(lab: Department, capsys: pytest.CaptureFixture[str]) -> None:
    (usage,) = lab.site.api("GET", f"usagereports?quota={lab.quota}&groupBy=quota").json()["items"]
    (spent,) = (
        Decimal(limit["spent"]).quantize(CENT, ROUND_DOWN)
        for row in usage["rows"]
        for limit in row["limits"]
        if "spent" in limit
    )

    page = lab.page(f"/quotas/{lab.quota}")
    assert number_in(page.texts(".budget strong")[0]) == spent
    points = re.findall(r"(?:By the end of \d+ Dec|So far): ([0-9,.]+)", " ".join(page.page.itertext()))
    *days, so_far = map(number_in, points)
    assert days == pytest.approx([in_cents(DAILY * day) for day in range(1, 11)], abs=CENT)
    assert so_far == spent
    assert lab.site.plugin(ADMIN, "show", lab.quota) == 0
    assert f"{spent}" in capsys.readouterr().out.replace(",", "")


def check_bill(lab: Department, capsys: pytest.CaptureFixture[str]) -> None:
    total = lab.total("12-31")
    address = f"/bill?quota={lab.quota}&month={lab.year}-12"
    command = ("report", f"--quota={lab.quota}", f"--month={lab.year}-12")
    expected = [Decimal(total["roundedCost"]), Decimal(total["costChange"])]

    assert number_in(lab.page("/").texts("#spent strong")[0]) == Decimal(total.get("roundedPeriodCost", expected[0]))
    row = next(row for row in lab.page("/").rows() if lab.name in row["Quota"])
    assert number_in(row["Spent"]) == in_cents(total.get("periodCost", total["spent"]["cost"]))
    page = lab.page(f"{address}&by=namespace")
    assert [number_in(page.rows()[-1][title]) for title in ("Cost", "Change")] == expected
    assert (wrong_totals(page.page), page.select(".remainder")) == ([], [])
    assert lab.site.plugin(ADMIN, *command, "--no-headers") == 0
    assert list(map(Decimal, capsys.readouterr().out.splitlines()[-1].split()[1:3])) == expected
    for by, cost, detail, value in (
        ("namespace", "cost EUR", "label:team", "robots"),
        ("quota", "exclusive cost EUR", "parent", lab.quota),
    ):
        assert lab.site.plugin(ADMIN, *command, f"--by={by}", "-o", "csv") == 0
        text = capsys.readouterr().out
        assert fetch("GET", f"{lab.site.url}{address}&by={by}&export=bill", ADMIN).text.lstrip("\ufeff") == text
        rows = list(csv.DictReader(io.StringIO(text)))
        assert sum(Decimal(row[cost]) for row in rows) == expected[0]
        assert value in {row[detail] for row in rows}


@settings(
    max_examples=5, deadline=None, phases=[Phase.explicit, Phase.generate], suppress_health_check=list(HealthCheck)
)
@example(steps=[Step("robots", "11", -2_000_000), Step("stopped", "12", 500), Step("arms", "12", -99, False)])
@given(steps=st.lists(STEPS, min_size=3, max_size=10))
def test_everything_agrees_with_the_api(site, clock, capsys, steps: list[Step]) -> None:
    lab = Department(site, next(YEARS))
    lab.spend_until_december(clock)
    closed = lab.total("11-30")

    accepted = lab.correct(steps)

    check_budget(lab, capsys)
    check_bill(lab, capsys)
    november = lab.page(f"/bill?quota={lab.quota}&month={lab.year}-11")
    assert number_in(november.texts(".totals strong")[0]) == Decimal(closed["roundedCost"])
    named = {text.partition(",")[0] for text in november.texts("#later li small")}
    assert named == {obj["metadata"]["name"] for obj in accepted if "-11" in obj["spec"]["date"]}
