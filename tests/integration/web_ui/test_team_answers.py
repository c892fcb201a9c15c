"""Forms and tables give no misleading answer about a team whose pods cost 12.66 of at most 14 an hour."""

from collections.abc import Iterator

import pytest
from yarl import URL

from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_request, an_object
from tests.helpers.ui.callouts import EFFECT
from tests.helpers.ui.installation import ADMIN, OPERATOR, Installation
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


def unused_gpus(site: Installation, period: str = "month=2090-11") -> dict[str, tuple[str | None, ...]]:
    rows = Reader(site.url, ADMIN, f"/bill?by=quota&{period}").rows()
    return {row["Quota"]: tuple(map(row.get, ("Average", "Limit", "Unused"))) for row in rows}


def test_an_average_leaves_out_what_ran_before_the_quota_was_created(site) -> None:
    assert unused_gpus(site)["research/vision"] == ("8", "16", "8")
    assert unused_gpus(site, "from=2090-11-01&to=2090-11-01")["research/vision"] == (None, None, None)


def test_a_few_new_quotas_do_not_need_another_bill_of_the_whole_company(site, monkeypatch) -> None:
    monkeypatch.setattr(site.cluster, "forwarded", [])

    unused_gpus(site)

    first_day = [url for url in map(URL, site.cluster.forwarded) if url.query.get("to") == "2090-11-01"]
    assert {url.query.get("quota") for url in first_day} == {"company/research", "research/speech", "research/vision"}


def test_a_grant_that_expires_is_not_unused_quota(site) -> None:
    for name, gpus, until in (("deadline", "12", "2090-11-12T00:00:00Z"), ("lasting", "2", None)):
        request = a_request(name=name, namespace="speech", metrics={GPU: gpus}, until=until)
        request["spec"]["quotaRef"] = {"namespace": "research", "name": "speech"}
        site.have(request)
        site.api("PUT", f"namespaces/speech/quotarequests/{name}/approval", {"decision": "Grant"}).raise_for_status()

    assert unused_gpus(site)["research/speech"] == ("8", "10", "2")


def test_the_shares_add_up_after_a_credit(site) -> None:
    spec = {"namespace": "shop", "date": "2090-11", "metrics": {"cost": "-3000"}, "reason": "An outage"}
    site.api("POST", "corrections", an_object("Correction", name="outage", spec=spec)).raise_for_status()

    shares = [row["Share"] for row in Reader(site.url, ADMIN, "/bill").rows()]

    assert sum(int(share[:-1]) for share in shares if share.endswith("%")) == 100


@pytest.mark.parametrize(
    ("answer", "refunded"),
    [
        ({"Only the namespace": "on"}, ["speech"]),
        ({"Namespace or quota": "research/speech"}, ["speech", "speech-prod"]),
    ],
)
def test_a_refund_asks_whether_a_name_means_the_namespace_or_the_quota(site, answer, refunded) -> None:
    day = f"2090-11-0{2 + len(refunded)}"
    page = Reader(site.url, ADMIN, f"/bill/correction?namespace=speech&date={day}")
    page.fill({"Type": "refund", "Reason": "An outage"})
    page.press("Review the correction")
    assert "research/speech" in page.error_at("Namespace or quota")

    page.fill(answer)
    page.press("Review the correction")
    page.press("Add the correction")

    corrections = site.api("GET", f"corrections?fieldSelector=spec.date={day}").json()["items"]
    assert sorted(correction["spec"]["namespace"] for correction in corrections) == refunded


@pytest.mark.parametrize(("user", "fact"), [(ADMIN, "vision-prod"), (OPERATOR, "list namespaces")])
def test_a_new_quota_previews_its_namespaces_or_says_why_it_cannot(site, user: str, fact: str) -> None:
    page = Reader(site.url, site.user(user), "/quotas/new")

    page.submit(
        {
            "metadata.namespace": "company",
            "metadata.name": "new",
            "spec.namespaceSelector": "team=vision",
            "spec.metrics[pods]": "9",
        }
    )

    page.shows(EFFECT, fact)
