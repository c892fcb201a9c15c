"""The form that corrects the bill.

The namespace vision has spent 3 EUR and 2 GiB per hour from 1 to 10 December 2090.
"""

import shlex
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from uuid import uuid4

import pytest

from quotaapi.cli.kubectl_quota.help import EXAMPLES
from tests.helpers.clients.api import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_correction, a_quota
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed
from tests.helpers.ui.reader import Reader, text_of
from tests.helpers.ui.totals import number_in

pytestmark = pytest.mark.integration

REVIEW = "Review the correction"
CONFIRM = "Add the correction"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    clock = SetClock(directory / "now", datetime(2090, 12, 1, tzinfo=UTC))
    with installed(directory, program=clock.program(), arguments=["--currency=EUR"]) as site:
        metrics = {"cost": "3", "requests.memory": "2Gi"}
        for name in ("first", "second"):
            quota = a_quota(name=name, scope="shared", selects={})
            quota["spec"]["budget"] = {"metrics": {"cost": "1000"}}
            site.have(quota)
        site.have(a_claim("train", metrics, namespace="vision", binding=None))
        clock.set(datetime(2090, 12, 11, tzinfo=UTC))
        yield site


@pytest.fixture
def reason() -> str:
    """A reason that tells this test's corrections from those of other tests."""
    return uuid4().hex


def stored(site: Installation, reason: str) -> list[Object]:
    corrections = site.api("GET", "corrections").json()["items"]
    return [item["spec"] for item in corrections if item["spec"]["reason"] == reason]


def reviewed(site: Installation, day: int, reason: str, **fields: str) -> Reader:
    """Fills in the form for a day, and sends it for review."""
    page = Reader(site.url, ADMIN, "/bill?namespace=vision")
    page.press(f"Correct 2090-12-{day:02}")
    page.fill({"Reason": reason, **fields})
    page.press(REVIEW)
    return page


def test_three_clicks_credit_a_team_after_showing_the_spending_of_the_day(site, reason) -> None:
    page = Reader(site.url, ADMIN)

    page.press("Credit a team")
    page.fill({"Day or month": "2090-12-10"})
    page.fill({"Namespace or quota": "vision", "Amount": "20.50", "Reason": reason})
    page.press(REVIEW)
    amounts = [str(number_in(text_of(number))) for number in page.page.iter("strong")]
    assert (amounts, stored(site, reason)) == (["72.00", "-20.50", "51.50"], [])
    page.press(CONFIRM)

    (spec,) = stored(site, reason)
    assert (spec["namespace"], spec["date"], spec["metrics"]) == ("vision", "2090-12-10", {"cost": "-20.50"})
    assert [row["Cost"] for row in page.rows() if reason in row["Day"]] == ["-20.50"]
    assert page.clicks == 3


def test_a_full_refund_needs_no_amount_and_mentions_earlier_credits(site, reason) -> None:
    reviewed(site, 9, reason, Amount="2").press(CONFIRM)

    page = reviewed(site, 9, "The rest", Type="refund")
    page.shows("#existing", "-2.00", reason)
    page.press(CONFIRM)

    assert [spec["metrics"] for spec in stored(site, "The rest")] == [{"cost": "-70.00"}]


def test_an_amount_can_be_copied_from_the_bill(site, reason) -> None:
    page = reviewed(site, 1, reason, Amount="1,250.50", Type="charge")

    assert "1,250.50" in " ".join(page.texts("strong"))


def test_a_credit_with_a_comma_is_compared_with_the_spending(site, reason) -> None:
    page = reviewed(site, 1, reason, Amount="1,250.50")

    assert "at most" in page.error_at("Amount")


def test_a_size_is_entered_in_the_unit_of_the_bill(site, reason) -> None:
    page = reviewed(site, 2, reason, Amount="1.5", Unit="requests.memory", Type="charge")

    page.press(CONFIRM)

    assert [row["Memory"] for row in page.rows() if reason in row["Day"]] == ["1.50"]


def test_a_confirmation_that_is_sent_twice_credits_once_but_a_new_form_credits_again(site, reason) -> None:
    page = reviewed(site, 3, reason, Amount="1")
    confirmation = page.page

    page.press(CONFIRM)
    page.page = confirmation
    page.press(CONFIRM)
    assert (page.status, len(stored(site, reason))) == (200, 1)
    assert "already" in page.text()

    reviewed(site, 3, reason, Amount="1").press(CONFIRM)
    assert len(stored(site, reason)) == 2


def test_the_budgets_are_shown_first_can_be_chosen_and_are_restored_by_an_undo(site, reason) -> None:
    def spent() -> list[Decimal]:
        quotas = site.api("GET", "quotas").json()["items"]
        return [Decimal(quota["status"]["budget"]["metrics"]["cost"]["spent"]) for quota in quotas]

    page = reviewed(site, 7, reason, **{"Amount": "100", "Day or month": "2090-12"})
    assert mentions(page.text("budgets"), "garden-trial/first", "garden-trial/second", "1,000.00")
    page.fill({"Quotas": "garden-trial/second"})
    page.press(CONFIRM)
    assert ("garden-trial/first" in page.text("budgets"), stored(site, reason)) == (False, [])
    page.press(CONFIRM)
    credited = spent()[1]

    (credit,) = site.api("GET", "corrections?fieldSelector=spec.date=2090-12").json()["items"]
    page = Reader(site.url, ADMIN, "/bill")
    page.press(f"Undo {credit['metadata']['name']}")
    page.fill({"Reason": reason})
    page.press(REVIEW)
    assert "garden-trial/second" in page.text("budgets")
    page.press(CONFIRM)
    assert spent()[1] == credited + 100


def test_a_changed_amount_needs_a_new_confirmation(site, reason) -> None:
    page = reviewed(site, 4, reason, Amount="1")

    page.fill({"Amount": "10"})
    page.press(CONFIRM)

    assert stored(site, reason) == []
    assert "-10.00" in page.text("effect")
    page.shows("#effect", "nothing was saved")


@pytest.mark.parametrize("amount", ["72.01", "-5", "0", "1e3", "5k"])
def test_a_wrong_amount_is_marked_beside_the_spending_of_the_day(site, reason, amount: str) -> None:
    page = reviewed(site, 5, reason, Amount=amount)

    assert page.status == 422
    assert page.control("Amount").get("aria-invalid") == "true"
    assert "72.00" in page.text("day")


def test_only_those_who_may_create_corrections_get_the_form(site) -> None:
    user = site.user("edit@vision")
    form = {"spec.namespace": "vision", "spec.date": "2090-12-06", "spec.metrics": "1", "spec.reason": "Please."}

    bill = fetch("GET", f"{site.url}/bill?namespace=vision", user)
    sent = fetch("POST", f"{site.url}/bill/correction", user, data=form, headers={"Origin": site.url})

    assert (bill.status_code, sent.status_code) == (200, 403)
    assert "/bill/correction" not in bill.text


def test_a_month_that_has_only_a_credit_is_shown_with_a_negative_total(tmp_path: Path) -> None:
    clock = SetClock(tmp_path / "now", datetime(2090, 11, 1, tzinfo=UTC))
    with installed(tmp_path, program=clock.program(), arguments=["--currency=EUR"]) as site:
        site.have(a_quota(name="all", scope="shared", selects={}))
        site.have(a_claim("train", {"cost": "3"}, namespace="vision", binding=None))
        clock.set(datetime(2090, 11, 11, tzinfo=UTC))
        site.api("DELETE", "namespaces/vision/quotaclaims/train").raise_for_status()
        clock.set(datetime(2090, 12, 3, tzinfo=UTC))
        site.api(
            "POST", "corrections", a_correction("credit", "vision", "2090-11", {"cost": "-500"})
        ).raise_for_status()

        for path in ("/", "/bill", "/bill?by=quota", "/bill?namespace=vision", "/bill?quota=garden-trial/all"):
            page = Reader(site.url, ADMIN, path)
            assert (page.status, "-500" in page.text()) == (200, True), path
        november = Reader(site.url, ADMIN, "/bill?month=2090-11")
        assert november.rows()[-1]["Cost"] == "720.00"
        november.shows("#later", "-500.00")


@pytest.mark.parametrize(("amount", "warns"), [("8", True), ("-8", True), ("-8Gi", False)])
def test_a_size_without_a_suffix_gets_a_warning(site, capsys, amount: str, warns: bool) -> None:
    flags = ("-n", "vision", "--date=2090-12-02", f"--metric=requests.memory={amount}", "--reason=x", "--dry-run")

    assert site.plugin(ADMIN, "correct", *flags) == 0

    assert mentions(capsys.readouterr().err, "requests.memory", "suffix") == warns


def test_the_helps_example_credits_the_gpu_hours_of_pods(tmp_path: Path) -> None:
    (words,) = (shlex.split(words) for words in EXAMPLES["correct"] if "gpu" in words)
    day = datetime.fromisoformat(words[words.index("--date") + 1]).replace(tzinfo=UTC)
    clock = SetClock(tmp_path / "now", day)
    with installed(tmp_path, program=clock.program()) as site:
        site.have(a_claim("train", {"requests.nvidia.com/gpu": "1"}, namespace="vision", binding=None))
        clock.set(day + timedelta(days=1))

        assert site.plugin(ADMIN, "correct", *words) == 0


def test_a_correction_is_reviewed_again_after_a_colleague_has_corrected_the_same_day(site, reason) -> None:
    page = Reader(site.url, ADMIN)
    page.press("Credit a team")
    page.fill({"Day or month": "2090-11-03"})
    page.fill({"Namespace or quota": "raced", "Type": "charge", "Amount": "1", "Reason": reason})
    page.press(REVIEW)
    site.have(a_correction("of-a-colleague", "raced", "2090-11-03", {"cost": "1"}))

    page.press(CONFIRM)

    assert stored(site, reason) == []
    assert mentions(page.text(), "already been corrected")
    page.press(CONFIRM)
    assert len(stored(site, reason)) == 1
