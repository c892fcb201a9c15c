"""A budget runs out on one date, wherever it is shown. A machine costs 1 an hour."""

import re
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest

from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_priced_profile, a_quota, a_request, a_shoot
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

NOW = datetime(2026, 3, 28, tzinfo=UTC)
GRANT_END = datetime(2026, 4, 12, tzinfo=UTC)
TOTAL_END = datetime(2026, 4, 1, tzinfo=UTC)
TABLE = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}


def budgeted(name: str, cost: int, when_spent: str = "Expire", scope: str = "project", **spec: object) -> Object:
    quota = a_quota(name=name, scope=scope)
    quota["spec"] |= {"budget": {"metrics": {"cost": str(cost)}, "period": "Once", "whenSpent": when_spent}, **spec}
    return quota


def ending(namespace: str, time: str, name: str = "shoot") -> Object:
    shoot = a_shoot(name, namespace=namespace)
    shoot["metadata"]["annotations"] = {EXPIRATION: time}
    return shoot


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    """Each namespace has a quota of the same name."""
    directory = tmp_path_factory.mktemp("dates")
    with installed(directory, program=SetClock(directory / "clock", NOW, surveys_often=True).program()) as site:
        site.have(a_priced_profile(small="1", gp2="0"))
        for quota in (
            budgeted("granted", 300),
            budgeted("brief", 20, "Deny"),
            budgeted("claims", 48, "Deny"),
            budgeted("total", 120, scope="secret"),
            budgeted("denying", 48, "Deny", scope="secret"),
        ):
            name = quota["metadata"]["name"]
            site.have(quota, a_binding(namespace=name, quotas=[name], secret=name))
        site.have(a_request(namespace="granted", quota="granted", budget={"cost": "400"}, until=f"{GRANT_END:%FT%TZ}"))
        site.api("PUT", "namespaces/granted/quotarequests/request/approval", {"decision": "Grant"}).raise_for_status()
        site.have(a_shoot(namespace="granted"), a_claim(metrics={"cost": "1"}, namespace="claims"))
        site.have(ending("brief", "2026-03-28T05:00:00Z"), ending("denying", "2026-03-28T05:00:00Z"))
        site.have(a_shoot(namespace="total"), ending("total", "2026-03-29T00:00:00Z", "second"))
        yield site


def from_server(site: Installation, path: str, **options: object):
    server = site.cluster.server
    return fetch("GET", f"{server.url}{path}", ADMIN, verify=str(server.authorities.serving.path), **options)


def plugin(site: Installation, capsys, user: str, *arguments: str, home: str = "default") -> str:
    assert site.plugin(user, *arguments, home=home, now=NOW) == 0
    return capsys.readouterr().out


def test_a_budget_runs_out_when_its_grant_ends(site: Installation, capsys) -> None:
    member = site.user("edit@granted")
    screens = [
        Reader(site.url, member, "/namespaces/granted").text(),
        Reader(site.url, ADMIN, "/quotas/garden-trial/granted").text(),
        plugin(site, capsys, member, home="granted"),
        plugin(site, capsys, ADMIN, "show", "garden-trial/granted"),
    ]

    for text in screens:
        assert re.search("12 Apr|2026-04-12", text), text
        assert not re.search("26 Apr|2026-04-26|Apr at the current rate", text)


def test_a_total_that_deletes_clusters_has_its_predicted_date_on_every_screen(site: Installation, capsys) -> None:
    overview = Reader(site.url, ADMIN, "/")
    screens = [
        next(row for row in overview.texts("tr") if "garden-trial/total" in row),
        Reader(site.url, ADMIN, "/quotas/garden-trial/total").text(),
        Reader(site.url, site.user("edit@total"), "/namespaces/total").text(),
        plugin(site, capsys, ADMIN, "show", "garden-trial/total"),
        *(
            next(line for line in plugin(site, capsys, ADMIN, *scope).splitlines() if "/total" in line)
            for scope in (["-A"], ["-n", "garden-trial"])
        ),
    ]

    for text in screens:
        assert re.search("1 Apr|2026-04-01", text), text
        assert not re.search("30 Mar|2026-03-30", text)
    assert mentions(overview.text(), "0.00 of 120.00, runs out in 4 days")


def test_a_budget_that_outlasts_its_only_cluster_does_not_run_out(site: Installation, capsys) -> None:
    assert "uns out" not in Reader(site.url, site.user("edit@brief"), "/namespaces/brief").text()
    assert "2026-03-28T20" not in plugin(site, capsys, site.user("edit@brief"), home="brief")


@pytest.mark.parametrize("name", ["claims", "denying"])
def test_other_budgets_assume_the_current_rate(site: Installation, name: str) -> None:
    assert "30 Mar at the current rate" in Reader(site.url, ADMIN, f"/namespaces/{name}").text()
    assert "prediction" not in site.api("GET", f"namespaces/{name}/appliedquotas").text


def test_the_alerts_get_the_same_dates(site: Installation) -> None:
    def dates() -> dict[str, datetime]:
        pattern = r'^quotaapi_quota_budget_runs_out_timestamp_seconds\{.*\bquota="(\w+)".*\} (\S+)$'
        series = re.findall(pattern, from_server(site, "/metrics").text, re.MULTILINE)
        return {quota: datetime.fromtimestamp(float(value), UTC) for quota, value in series}

    at_the_current_rate = dict.fromkeys(("claims", "denying"), datetime(2026, 3, 30, tzinfo=UTC))

    wait_until(lambda: dates() == {"granted": GRANT_END, "total": TOTAL_END, **at_the_current_rate})


def test_programs_get_both_dates(site: Installation) -> None:
    applied = site.api("GET", "namespaces/granted/appliedquotas/garden-trial.granted").json()
    stored = site.api("GET", "namespaces/granted/quotausages/garden-trial.granted").json()

    entry = applied["status"]["budget"]["metrics"]["cost"]
    assert entry.pop("prediction") == {"exhaustionTime": "2026-04-12T00:00:00Z"}
    assert entry["exhaustionTime"] == "2026-04-26T04:00:00Z"
    assert entry == stored["status"]["budget"]["metrics"]["cost"]


@pytest.mark.parametrize(
    ("path", "note"),
    [
        ("granted/appliedquotas/garden-trial.granted", " (runs out 2026-04-12)"),
        ("granted/quotausages/garden-trial.granted", ""),
        ("garden-trial/quotas/total", ""),
        ("garden-trial/quotas/denying", " (runs out 2026-03-30 at the current rate)"),
        ("claims/quotausages/garden-trial.claims", " (runs out 2026-03-30 at the current rate)"),
    ],
)
def test_a_column_has_no_date_that_the_prediction_contradicts(site: Installation, path: str, note: str) -> None:
    table = from_server(site, f"/apis/garden.sapcloud.io/v1beta1/namespaces/{path}", headers=TABLE).json()

    names = [column["name"] for column in table["columnDefinitions"]]
    assert re.fullmatch(rf"cost: [\d./]+{re.escape(note)}", table["rows"][0]["cells"][names.index("Budget")])
