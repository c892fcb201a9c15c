"""Every total either equals the administrator's, or names what it covers."""

from collections.abc import Iterator

import pytest

from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_request
from tests.helpers.ui.installation import ADMIN, Installation, fetch
from tests.helpers.ui.reader import Reader
from tests.helpers.ui.team_setup import DEPARTMENT_ADMIN, GPU, LEAD, MEMBER, company

pytestmark = pytest.mark.integration

HOMES = {MEMBER: "vision-prod", LEAD: "vision-prod", DEPARTMENT_ADMIN: "research"}
COVERED = {MEMBER: "vision-prod", LEAD: "vision-prod", DEPARTMENT_ADMIN: "company/research"}
FILTERS = (
    "",
    "label=team=vision",
    "label=team=shop",
    "quota=research/vision",
    "quota=company/research",
    "namespace=vision-dev",
)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    with company(tmp_path_factory.mktemp("ui")) as site:
        yield site


def opened(site: Installation, user: str, path: str) -> Reader:
    page = Reader(site.url, user, f"/requests?namespace={HOMES[user]}")
    page.open(path)
    assert page.status == 200, page.text()
    return page


def totals(page: Reader) -> list[str]:
    return [text for selector in ("tr.total", ".totals li", ".remaining li") for text in page.texts(selector)]


@pytest.mark.parametrize("view", ["/bill?", "/bill?by=label:team&", "/usage?", "/usage?by=workload&"])
@pytest.mark.parametrize("filters", FILTERS)
def test_a_link_shows_the_whole_total_or_names_the_part(site, view: str, filters: str) -> None:
    whole = Reader(site.url, ADMIN, view + filters)
    assert totals(whole)
    assert not whole.select("#partial")

    for user, covered in COVERED.items():
        page = opened(site, user, view + filters)
        if totals(page) != totals(whole):
            sees_team = user == LEAD and "quota=" not in filters
            page.shows("#partial", "research/vision" if sees_team else covered)


@pytest.mark.parametrize(
    ("user", "path", "selector"),
    [
        (MEMBER, "/namespaces/vision-dev", ".remaining li"),
        (DEPARTMENT_ADMIN, "/namespaces/vision-dev", ".remaining li"),
        (DEPARTMENT_ADMIN, "/quotas/research/vision", ".bars li"),
        (DEPARTMENT_ADMIN, "/quotas/company/research", ".bars li"),
    ],
)
def test_limits_show_the_usage_of_all_their_namespaces(site, user: str, path: str, selector: str) -> None:
    assert opened(site, user, path).texts(selector) == Reader(site.url, ADMIN, path).texts(selector) != []


@pytest.mark.parametrize("user", [MEMBER, DEPARTMENT_ADMIN])
def test_the_other_views_name_what_they_cover(site, user: str) -> None:
    opened(site, user, "/").shows("h1" if user == MEMBER else ".chips", COVERED[user])
    for path in ("/requests", "/search?q=work"):
        opened(site, user, path).shows("#partial", HOMES[user])


@pytest.mark.parametrize(("view", "word"), [("bill", "vision-prod"), ("usage", "incomplete")])
def test_the_name_of_a_partial_export_says_so(site, view: str, word: str) -> None:
    cookies = opened(site, MEMBER, "/requests").cookies

    answer = fetch("GET", f"{site.url}/{view}?quota=research/vision&export={view}", MEMBER, cookies=cookies)

    assert word in answer.headers["Content-Disposition"]


@pytest.mark.parametrize("path", ["/", "/bill", "/bill?label=team=vision"])
def test_a_team_that_may_read_its_quotas_bill_gets_a_link_to_it(site, path: str) -> None:
    page = opened(site, LEAD, path)
    assert page.texts(".team b") == ["research/vision"]
    assert not opened(site, MEMBER, path).select(".team")

    page.press("Bill of research/vision")

    assert not page.select("#partial")
    assert page.rows()[-1]["Cost"] == "2,430.72"  # 12.66 an hour for eight days
    page.press("vision-dev")
    assert page.rows()[-1]["Cost"] == "510.72"


def test_a_link_to_the_teams_bill_needs_no_choice_of_a_namespace(site) -> None:
    assert Reader(site.url, LEAD, "/bill?quota=research/vision").rows()[-1]["Cost"] == "2,430.72"
    assert Reader(site.url, LEAD, "/bill?quota=research/speech").status == 403


@pytest.mark.parametrize("user", [MEMBER, DEPARTMENT_ADMIN])
@pytest.mark.parametrize("scope", ["", "-A", "--quota=research/vision", "--quota=company/research"])
@pytest.mark.parametrize(
    "command", ["top --by=label:team", "report --month=2090-11 --by=label:team", "report --month=2090-11 -o csv"]
)
def test_a_command_prints_the_whole_total_or_names_the_part(site, capsys, user: str, scope: str, command: str) -> None:
    arguments = f"{command} {scope}".split()
    assert site.plugin(ADMIN, *arguments, home=HOMES[user]) == 0
    whole = capsys.readouterr()

    code = site.plugin(user, *arguments, home=HOMES[user])

    printed = capsys.readouterr()
    assert code == (1 if scope == "-A" else 0), printed.err
    assert code or printed.out == whole.out or mentions(printed.err, "only", COVERED[user])


@pytest.mark.parametrize(("user", "scope"), [(MEMBER, ["--quota=research/vision"]), (DEPARTMENT_ADMIN, [])])
def test_a_partial_list_of_refusals_says_so(site, capsys, user: str, scope: list[str]) -> None:
    assert site.plugin(user, "refusals", *scope, home=HOMES[user]) == 0

    assert mentions(capsys.readouterr().err, "only", COVERED[user])


@pytest.mark.parametrize("user", [MEMBER, LEAD, DEPARTMENT_ADMIN, ADMIN])
@pytest.mark.parametrize("command", ["report --month=2090-11", "top --by=namespace"])
def test_a_namespace_narrows_a_quota_whatever_the_user_may_read(site, capsys, user: str, command: str) -> None:
    assert site.plugin(user, *command.split(), "--quota=research/vision", "-n", "vision-dev", home="vision-prod") == 0

    printed = capsys.readouterr()
    assert "vision-dev" in printed.out
    assert "vision-prod" not in printed.out
    assert "only" not in printed.err


def test_a_namespace_narrows_the_requests_for_a_quota(site, capsys) -> None:
    for namespace in ("vision-dev", "vision-prod"):
        request = a_request(namespace=namespace, metrics={GPU: "1"})
        request["spec"]["quotaRef"] = {"namespace": "research", "name": "vision"}
        site.have(request)

    assert site.plugin(ADMIN, "requests", "--quota=research/vision", "-n", "vision-dev") == 0

    printed = capsys.readouterr().out
    assert "vision-dev" in printed
    assert "vision-prod" not in printed


@pytest.mark.parametrize("scope", ["-A", "--namespace=shop", "--quota=research/vision"])
@pytest.mark.parametrize("command", ["refusals", "report", "top"])
def test_a_member_who_asks_for_too_much_is_told_to_choose_a_namespace(site, capsys, command: str, scope: str) -> None:
    assert site.plugin(MEMBER, command, scope) == 1

    assert "-n NAMESPACE" in capsys.readouterr().err
