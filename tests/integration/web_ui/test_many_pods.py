"""The web UI and the plugin name the largest pod and workload, even with more pods than the web UI reads."""

from collections.abc import Iterator

import pytest

from quotaapi.console.readers.object_reader import MAX_PODS
from quotaapi.console.web.views.in_use import MAX_GROUPS
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.many_pods import (
    LARGEST_POD,
    LARGEST_WORKLOAD,
    QUOTA,
    SHOP,
    fill,
    first_in_the_plugin,
    first_in_the_web_ui,
)
from tests.helpers.ui.reader import Reader
from tests.helpers.ui.totals import number_in, wrong_totals

pytestmark = [pytest.mark.integration, pytest.mark.slow]

USER = f"view@{SHOP}"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    with installed(tmp_path_factory.mktemp("ui")) as site:
        fill(site, MAX_PODS + 100)
        site.user(USER)
        yield site


@pytest.mark.parametrize(
    ("user", "path"),
    [
        (ADMIN, "/usage?by=object&objects-sort=-pending:cpu"),
        (ADMIN, f"/quotas/{QUOTA}?objects-sort=-pending:cpu"),
        (USER, f"/namespaces/{SHOP}?claims-sort=-pending:cpu"),
    ],
)
def test_a_table_of_the_web_ui_begins_with_the_largest_pod(site, user: str, path: str) -> None:
    assert first_in_the_web_ui(site, user, path).startswith(LARGEST_POD)


def test_a_quota_names_its_largest_workloads(site) -> None:
    page = Reader(site.url, ADMIN, f"/quotas/{QUOTA}")

    page.press("Group or export them")

    first = page.rows()[0]
    assert first["Workload"].startswith("w0001")
    assert (first["Pending objects"], first["Pending CPUs"]) == ("100", "200")


@pytest.mark.parametrize("scope", ["", f"&quota={QUOTA}"])
def test_the_total_includes_the_groups_that_are_cut_off(site, scope: str) -> None:
    page = Reader(site.url, ADMIN, f"/usage?by=object-label:pod&usage-page=2{scope}")

    assert page.count() == MAX_GROUPS
    assert number_in(page.rows()[-1]["Pending objects"]) == MAX_PODS + 101
    assert wrong_totals(page.page) == []


@pytest.mark.parametrize("user", [ADMIN, USER, "operator@platform"])
def test_a_workload_leads_to_all_of_its_pods(site, user: str) -> None:
    page = Reader(site.url, site.user(user), f"/?namespace={user.partition('@')[2]}")
    page.open("/usage?by=workload")

    page.press("w0001")

    assert page.count() == 100
    assert "too many" not in page.text()


@pytest.mark.parametrize(
    ("user", "arguments", "first"),
    [
        (ADMIN, f"--quota {QUOTA} --by workload", f"{SHOP}/{LARGEST_WORKLOAD} 100"),
        (ADMIN, "-A --by object", f"pods/{SHOP}/{LARGEST_POD} "),
        (USER, f"-n {SHOP} --by object-label:team", f"<none> {MAX_PODS + 101}"),
        (USER, f"-n {SHOP} --sort-by cpu --limit 1", f"pods/{LARGEST_POD} "),
    ],
)
def test_top_begins_with_the_largest(site, user: str, arguments: str, first: str) -> None:
    assert first_in_the_plugin(site, user, arguments).startswith(first)


def test_top_explains_a_label_that_no_object_shows(site, capsys) -> None:
    first_in_the_plugin(site, USER, f"-n {SHOP} --by workload")
    assert "spec.labels" not in capsys.readouterr().err

    first_in_the_plugin(site, USER, f"-n {SHOP} --by object-label:team")
    assert "spec.labels" in capsys.readouterr().err
