"""Finance refunds November to the demo's team `vision`, which has two namespaces."""

from collections.abc import Iterator
from datetime import UTC, datetime
from decimal import ROUND_UP, Decimal

import pytest

from quotaapi.cli.demo.story import namespaces, story
from quotaapi.cli.demo.story_requests import StoryRequest
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_correction
from tests.helpers.server.process import GROUP_PATH
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader

pytestmark = pytest.mark.integration

NOW = datetime(2026, 12, 28, tzinfo=UTC)
CENT = Decimal("0.01")
NAME = "Namespace or quota"
CONFIRM = "Add the correction"
LABELS = {item["metadata"]["name"]: item["metadata"].get("labels", {}) for item in namespaces()}
TEAM = sorted(name for name, labels in LABELS.items() if labels.get("team") == "vision")


def concerns_vision(request: StoryRequest) -> bool:
    if any(f"/{namespace}/quotaclaims" in request.path for namespace in TEAM):
        return not request.is_refused
    name = (request.body or {}).get("metadata", {}).get("name")
    return "/meteredclusters" in request.path or name in ("pods", "research", "vision")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    requests = list(filter(concerns_vision, story(NOW)))
    clock = SetClock(directory / "now", requests[0].at)
    with installed(directory, program=clock.program(), arguments=["--currency=EUR"]) as site:
        for name in ("finance", "research", *TEAM):
            site.cluster.add_namespace(name, labels=LABELS[name])
        for request in requests:
            clock.set(request.at)
            if request.method == "POST" and request.body:
                site.have(request.body)
            else:
                site.api(request.method, request.path.removeprefix(f"{GROUP_PATH}/"), request.body).raise_for_status()
        yield site


def reviewed(site: Installation, name: str, date: str, **fields: str) -> Reader:
    page = Reader(site.url, ADMIN)
    page.press("Credit a team")
    page.fill({NAME: name, "Day or month": date, "Type": "refund", "Reason": "Outage", **fields})
    page.press("Review the correction")
    return page


def credited(site: Installation, date: str) -> list[tuple[str, Decimal]]:
    items = site.api("GET", f"corrections?fieldSelector=spec.date={date}").json()["items"]
    return sorted((item["spec"]["namespace"], -Decimal(item["spec"]["metrics"]["cost"])) for item in items)


def test_three_clicks_refund_every_namespace_once(site) -> None:
    (bill,) = site.api("GET", "bills?from=2026-11-01&to=2026-11-30").json()["items"]
    page = reviewed(site, "vision", "2026-11")
    page.shows("#effect", *TEAM)
    assert f"{sum(Decimal(row['roundedCost']) for row in bill['rows']):,} EUR" in page.text("total")
    confirmation = page.page

    page.press(CONFIRM)
    assert (page.status, page.clicks, len(credited(site, "2026-11"))) == (200, 3, 2)
    page.shows("#earlier", f"-{sum(Decimal(row['roundedCost']) for row in bill['rows']):,}")
    page.page = confirmation
    page.press(CONFIRM)

    assert "already" in page.text()
    spent = ((row["name"], Decimal(row["spent"]["cost"])) for row in bill["rows"])
    assert credited(site, "2026-11") == sorted((name, cost.quantize(CENT, ROUND_UP)) for name, cost in spent)


def test_a_partial_refund_is_completed(site) -> None:
    reviewed(site, TEAM[0], "2026-12-20").press(CONFIRM)

    reviewed(site, "research/vision", "2026-12-20").press(CONFIRM)

    assert [namespace for namespace, _ in credited(site, "2026-12-20")] == TEAM


@pytest.mark.parametrize("kind", ["refund", "credit"])
def test_an_unknown_name_is_marked(site, kind: str) -> None:
    assert "visoin" in reviewed(site, "visoin", "2026-11", Type=kind, Amount="1").error_at(NAME)


def test_an_amount_needs_one_of_the_namespaces(site) -> None:
    assert mentions(reviewed(site, "vision", "2026-11", Type="credit", Amount="1").error_at(NAME), *TEAM)


def test_quotas_are_suggested_as_well_as_namespaces(site) -> None:
    page = Reader(site.url, ADMIN, "/bill/correction?date=2026-11")

    assert {option.get("value") for option in page.select("#billed option")} >= {"research/vision", *TEAM}


def test_a_part_of_a_name_leads_to_the_quota(site) -> None:
    assert "research/vision" in reviewed(site, "vis", "2026-11").error_at(NAME)


def test_a_credit_without_an_amount_points_to_the_full_refund(site) -> None:
    assert "Full refund" in reviewed(site, TEAM[0], "2026-11", Type="credit").error_at("Amount")


@pytest.mark.parametrize("kind", ["credit", "charge"])
@pytest.mark.parametrize("team", ["label=team=vision", "quota=research/vision"])
def test_a_teams_invoice_offers_its_namespaces_for_an_amount(site, team: str, kind: str) -> None:
    page = Reader(site.url, ADMIN, f"/bill?{team}&from=2026-12-18&to=2026-12-18")
    page.press("Credit a team")
    assert sorted(filter(None, page.choices("Which of its namespaces"))) == TEAM

    page.fill({"Which of its namespaces": TEAM[1], "Type": kind, "Amount": "1", "Reason": "Outage"})
    page.press("Review the correction")

    page.shows("#effect h2", TEAM[1], "2026-12-18")
    page.press(CONFIRM)
    assert (TEAM[1], 1 if kind == "credit" else -1) in credited(site, "2026-12-18")


def test_an_undo_is_called_that_and_marks_its_credit(site) -> None:
    page = reviewed(site, TEAM[0], "2026-12-16", Type="credit", Amount="2")
    page.press(CONFIRM)
    (credit,) = site.api("GET", "corrections?fieldSelector=spec.date=2026-12-16").json()["items"]
    name = credit["metadata"]["name"]
    page.press(f"Undo {name}")
    page.fill({"Reason": "Wrong team"})

    page.press("Review the correction")

    page.shows("#effect li", "Undo", "+2.00")
    page.press(CONFIRM)
    assert any(text.startswith("Undo") for text in page.texts("tr") if "Wrong team" in text)
    corrected = Reader(site.url, ADMIN, f"/bill?namespace={TEAM[0]}&from=2026-12-16&to=2026-12-16")
    corrected.shows("#later li", "Outage", "undone")
    corrected.shows("#later li", "Wrong team", f"undoes {name}")


@pytest.mark.parametrize(
    ("fields", "label", "fact"),
    [
        ({"Amount": "0.00"}, "Amount", "above 0"),
        ({"Amount": "999999"}, "Amount", "at most"),
        ({"Amount": "1", "Reason": "  "}, "Reason", "Enter"),
    ],
)
def test_a_slip_is_explained_in_the_forms_own_words(site, fields: dict[str, str], label: str, fact: str) -> None:
    error = reviewed(site, TEAM[0], "2026-12-14", Type="credit", **fields).error_at(label)

    assert fact in error
    assert "value" not in error


def test_one_refund_is_confirmed_with_the_stored_amount_in_cents(site) -> None:
    day = "2026-12-09"
    site.have(a_correction("fraction", TEAM[0], day, {"cost": "0.002"}))
    page = reviewed(site, TEAM[0], day)
    tiles = page.texts("#effect .tiles li")

    page.press(CONFIRM)

    refund = max(amount for _, amount in credited(site, day))
    assert f"Credit -{refund:,.2f} EUR" in tiles
