"""Forms and tables give no misleading answer about a team whose pods cost 12.66 of at most 14 an hour."""

from collections.abc import Iterator

import pytest

from tests.helpers.facts import mentions
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.reader import Reader
from tests.helpers.ui.team_setup import GPU, MEMBER, company

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    with company(tmp_path_factory.mktemp("ui")) as site:
        yield site


@pytest.mark.parametrize(("cost", "verdict"), [("", "It may not fit"), ("1", "It fits"), ("5", "It does not fit")])
def test_gpus_only_fit_under_a_limit_on_cost_if_their_cost_is_known(site, cost: str, verdict: str) -> None:
    page = Reader(site.url, MEMBER, "/namespaces/vision-dev/fit-amounts")

    page.fill({GPU: "2", "cost": cost})
    page.press("Check")

    assert page.texts("#verdict h2") == [verdict]
    assert page.fits() or mentions(page.text("verdict"), "research/vision", "1.34")


def test_a_request_for_a_higher_limit_on_cost_says_per_hour(site) -> None:
    page = Reader(site.url, MEMBER, "/namespaces/vision-dev/ask?quota=research/vision")
    page.fill({"Cost per hour": "200", "Reason": "A deadline"})
    page.press("Send the request")
    (request,) = site.api("GET", "namespaces/vision-dev/quotarequests").json()["items"]
    name = f"vision-dev/{request['metadata']['name']}"

    approval = Reader(site.url, ADMIN, f"/requests/{name}")

    for selector in ("dd", ".increase", "label"):
        approval.shows(selector, "per hour")
