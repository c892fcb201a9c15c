"""Everyday tasks over HTTP, each in at most four clicks from the start page. Each test has its own namespaces."""

import asyncio
import re

import pytest

from tests.helpers.facts import mentions, numbers_in
from tests.helpers.objects.builders import MACHINES, a_binding, a_profile, a_quota
from tests.helpers.ui.callouts import EFFECT, ERROR, WARNING
from tests.helpers.ui.form_setup import admin, ask, home, items, namespace, team, unchanged, user_view
from tests.helpers.ui.installation import ADMIN, OPERATOR
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import until

__all__ = ["home", "namespace", "team", "unchanged"]  # Fixtures

pytestmark = pytest.mark.integration

MAX_CLICKS = 4
LABELS = "Labels of the namespaces"
RAW = re.compile(r"regex|regular expression|\^|metadata\.|[a-z]Error|sapcloud\.io(?!/)|\b404\b")


def test_a_user_reads_one_amount_one_lifetime_and_the_end_of_a_grant(site, home, namespace) -> None:
    ask(site, namespace, home, metrics={"cpu": "4"}, expirationTime="2099-03-31T08:00:00Z")
    site.api("PUT", f"namespaces/{namespace}/quotarequests/more/approval", {"decision": "Grant"})

    page = user_view(site, namespace)

    tiles = page.tiles()
    assert [(title, tile.amount) for title, tile in tiles.items()] == [("CPUs", "16 left"), ("GPUs", "1 left")]
    assert mentions(tiles["CPUs"].text, f"{home}/share")
    assert mentions(tiles["GPUs"].text, f"{home}/total")
    lifetime, grant = page.texts(".terms dd")
    assert numbers_in(lifetime) == ["14"]
    assert mentions(grant, 4, "CPUs", f"{home}/share", "2099-03-31")
    page.shows("tr", f"{home}/total", "help desk")


def test_a_team_with_only_claims_reads_nothing_about_clusters(site, team) -> None:
    text = user_view(site, team).text()

    assert "Pods 2 left" in text
    assert not re.search("cluster|binding|shoot|garden", text, re.IGNORECASE)


def test_an_admin_sees_that_the_total_is_too_small_and_grants_half(site, home, namespace) -> None:
    ask(site, namespace, home, metrics={"cpu": "8", "gpu": "4"})
    page = admin(site, home)
    page.press("Requests")
    page.press(f"{namespace}/more")
    page.shows("dd", ADMIN)
    page.shows(".increase.ok", "CPUs", "from 20 to 28 (8 more)")
    page.shows(".increase.over", "GPUs", "from 4 to 8 (4 more)")
    page.shows(f".increase {ERROR}", f"{home}/total", "1 of 1")

    assert page.texts("fieldset button") == ["Approve", "Deny"]
    page.fill({"CPUs": "4", "GPUs": "2"})
    page.press("Approve")

    page.shows(".increase", "CPUs", "from 20 to 24 (4 more)")
    (request,) = items(site, namespace, "quotarequests")
    assert request["status"]["granted"] == {"metrics": {"cpu": "4", "gpu": "2"}}
    assert page.clicks <= MAX_CLICKS


def test_a_team_asks_for_more_of_a_shared_quota_and_cannot_withdraw_the_grant(site, home, capsys) -> None:
    site.cluster.add_namespace(team := f"s{home}", labels={"team": team})
    site.have(a_quota(name="all", namespace=home, scope="shared", metrics={"pods": "5"}, selects={"team": team}))
    page = user_view(site, team)
    page.press(f"Request more of {home}/all")
    page.fill({"pods": "2", "Reason": "a workshop"})
    page.press("Send the request")
    (name,) = (request["metadata"]["name"] for request in items(site, team, "quotarequests"))

    assert site.plugin(site.user(f"approver@{home}"), "approve", name, "-n", team, "--yes") == 0

    assert mentions(capsys.readouterr().err, "from 5 to 7 (2 more)", "all of the quota's namespaces")
    assert "Pods 7 left" in user_view(site, team).text()
    assert f"{team}/{name}" in Reader(site.url, site.user(ADMIN), f"/quotas/{home}/all").text()
    user = site.user(f"edit@{team}")
    assert "Withdraw" not in Reader(site.url, user, f"/requests/{team}/{name}").text()
    page = Reader(site.url, user, f"/requests/{team}/{name}/withdraw")
    page.press("Withdraw the request")
    assert page.status == 403
    page.shows(ERROR, "approve", f"{home}/all")


@pytest.mark.parametrize(
    ("terms", "said", "unsaid"),
    [({"additionalLifetimeDays": 7}, "expiration", "limit"), ({"metrics": {"cpu": "4"}}, "limit", "expiration")],
)
def test_withdrawing_a_grant_names_the_effect_of_its_terms(site, home, namespace, terms, said, unsaid) -> None:
    ask(site, namespace, home, **terms)
    site.api("PUT", f"namespaces/{namespace}/quotarequests/more/approval", {"decision": "Grant"}).raise_for_status()

    (callout,) = Reader(site.url, site.user(f"edit@{namespace}"), f"/requests/{namespace}/more/withdraw").texts(WARNING)

    assert said in callout
    assert unsaid not in callout


def test_an_admin_without_rights_in_the_namespace_reads_the_same_in_web_ui_and_plugin(
    site, home, namespace, capsys
) -> None:
    ask(site, namespace, home, metrics={"gpu": "4"})
    user = site.user(f"approver@{home}")

    page = Reader(site.url, user, f"/requests/{namespace}/more")
    assert site.plugin(user, "approve", "more", "-n", namespace, "--yes") == 0

    for text in (page.text(), capsys.readouterr().err):
        assert "from 4 to 8 (4 more)" in text
        assert mentions(text, "8 left", f"{home}/total", "1 of 1", "Other quotas")


def test_an_admin_grants_a_part_of_a_budget(site, home, namespace) -> None:
    site.api("PATCH", f"namespaces/{home}/quotas/share", {"spec": {"budget": {"metrics": {"gpu": "100"}}}})
    ask(site, namespace, home, budget={"metrics": {"gpu": "50"}})
    page = Reader(site.url, ADMIN, f"/requests/{namespace}/more")

    page.fill({"GPU budget": "25"})
    page.press("Approve")

    page.shows(".increase", "gpu budget", "hours", "from 100 to 125 (25 more)")


def test_a_spent_budget_leaves_nothing_whatever_the_limit_has_left(site, home, namespace) -> None:
    site.api(
        "PATCH", f"namespaces/{home}/quotas/share", {"spec": {"budget": {"metrics": {"cpu": "1n"}, "period": "Once"}}}
    )
    spent = ("CPU budget", f"{home}/share", "spent", "not renew")
    asyncio.run(until(lambda: user_view(site, namespace).texts(ERROR), in_thread=True))
    page = user_view(site, namespace)
    page.shows(ERROR, *spent)
    assert page.tiles()["CPUs"].amount == "0 left"

    for link, fields in (("Would it fit?", {}), ("Check amounts instead", {"cpu": "1"})):
        page.press(link)
        page.fill(fields)
        page.press("Check")
        assert not page.fits()
        assert mentions(page.texts("#verdict li")[0], *spent)
    page.press("Request more budget")


def test_a_cluster_that_does_not_fit_leads_to_a_request_that_makes_it_fit(site, namespace) -> None:
    page = user_view(site, namespace)
    page.press("Would it fit?")
    page.fill({"Machine type": "aws/aws/large", "Maximum machines": "5"})
    page.press("Check")
    assert not page.fits()
    assert dict(zip(page.texts("dt"), page.texts("dd"), strict=True)) == {"small": "2 CPUs, 8Gi"}
    page.shows("form h2", 8, "CPUs")
    page.shows("option", "gpu (4 CPUs, 61Gi, 1 GPU)")

    page.press("Send the request")

    (request,) = items(site, namespace, "quotarequests")
    assert re.fullmatch("cpu-[0-9a-f]+", request["metadata"]["name"])
    assert request["spec"]["metrics"] == {"cpu": "8"}
    assert page.clicks <= MAX_CLICKS


def test_a_type_is_named_only_if_the_api_would_admit_it(site, home, namespace) -> None:
    machines = {**MACHINES, "tiny": {"cpu": "1", "memory": "2Gi", "pricePerHour": "0.0125"}}
    site.have(a_profile(name=home, machines=machines))
    site.api("PATCH", f"namespaces/{home}/quotas/total", {"spec": {"machineTypes": ["tiny", "gpu"]}})
    page = Reader(site.url, site.user(f"edit@{namespace}"), f"/namespaces/{namespace}/fit")

    page.fill({"Machine type": f"{home}/aws/gpu", "Maximum machines": "2"})
    page.press("Check")

    assert page.texts("dt") == ["tiny"]
    page.shows("dd", "1 CPU", "2Gi", "0.0125")
    # The total of an account can't be requested, so there is a contact instead of a form.
    page.shows("section", f"{home}/total", "1 more GPU", "help desk")
    assert not any("/ask" in form.get("action", "") for form in page.select("form"))


def test_plain_amounts_that_do_not_fit_lead_to_one_request_however_often_it_is_sent(site, team) -> None:
    page = user_view(site, team)
    page.press("Would it fit?")
    for pods, fits in (("2", True), ("6", False)):
        page.fill({"pods": pods})
        page.press("Check")
        assert page.fits() == fits

    form = page.page
    page.press("Send the request")
    page.page = form
    page.press("Send the request")

    assert [request["spec"]["metrics"] for request in items(site, team, "quotarequests")] == [{"pods": "4"}]


@pytest.mark.parametrize(
    ("ticked", "quotas"), [({}, ["share", "total"]), ({"Also count against the account's total": ""}, ["share"])]
)
def test_a_new_namespace_gets_the_accounts_total_unless_it_is_cleared(site, home, namespace, ticked, quotas) -> None:
    site.cluster.add_namespace(new := f"n{home}")
    page = admin(site, home)
    page.press(f"{home}/share")
    page.press("Bind to a namespace")
    assert new in page.choices("Bind to namespace")

    page.fill({"Bind to namespace": new, **ticked})
    page.press("Bind")

    (binding,) = items(site, new, "secretbindings")
    assert [reference["name"] for reference in binding["quotas"]] == quotas
    assert page.clicks <= MAX_CLICKS


def test_pickers_are_text_fields_for_someone_who_may_not_list_their_choices(site, home, namespace) -> None:
    site.cluster.secrets.add((home, "unused"))
    path = f"/quotas/{home}/share/bind"
    with_right, without = (Reader(site.url, site.user(user), path) for user in (ADMIN, OPERATOR))

    assert (with_right.control("Account").tag, with_right.choices("Account")) == ("select", ["account", "unused"])
    assert (without.control("Account").tag, without.choices("Account")) == ("input", ["account"])
    assert without.choices("Bind to namespace") == []


def test_ending_access_deletes_all_bindings_to_that_account_and_keeps_the_clusters(site, home, namespace) -> None:
    site.have(
        a_binding(name="second", namespace=namespace, quota_namespace=home),
        a_binding(name="other", namespace=namespace, quota_namespace=home, secret="another"),
    )
    page = admin(site, home)
    page.press(f"{home}/share")
    page.press("End access")
    assert "(1 cluster)" in page.text()

    page.press("End the access")

    left = {
        binding["metadata"]["name"]: "deletionTimestamp" in binding["metadata"]
        for binding in items(site, namespace, "crosssecretbindings")
    }
    assert left == {"binding": True, "other": False}
    assert len(items(site, namespace, "shoots")) == 1
    page.shows(WARNING, f"{home}/account", "ended")
    assert page.clicks <= MAX_CLICKS


def test_a_team_quota_shows_its_namespaces_before_it_is_created(site, home, team) -> None:
    page = admin(site, home)
    page.press("New quota")
    assert f"team={team}" in page.choices(LABELS)
    assert "limits.cpu" in page.choices("Metric 1")
    page.fill({"Name": "all", LABELS: f"team={team}", "Metric 1": "limits.cpu", "Limit 1": "8"})
    page.press("Continue")
    page.shows(EFFECT, "1 namespace", team)
    assert len(items(site, home, "quotas")) == 1

    page.press("Create this quota")

    spec = site.api("GET", f"namespaces/{home}/quotas/all").json()["spec"]
    assert (spec["metrics"], spec["contact"]) == ({"limits.cpu": "8"}, ADMIN)
    assert page.clicks <= MAX_CLICKS


def test_a_misspelt_label_is_pointed_out_before_and_after_it_is_saved(site, home, team) -> None:
    page = Reader(site.url, ADMIN, f"/quotas/{home}/each/edit")
    page.fill({LABELS: f"taem={team}"})

    page.press("Save")
    page.shows(EFFECT, "No longer", team)
    page.shows(EFFECT, "No namespace", "taem", "team")
    page.press("Save anyway")
    assert "none" in page.texts("dd")
    page.shows(WARNING, "no effect", "taem", "team")


def test_machine_types_are_ticked_and_unknown_ones_are_kept(site, home, namespace) -> None:
    path = f"namespaces/{home}/quotas/share"
    site.api("PATCH", path, {"spec": {"machineTypes": ["small", "retired"]}})
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/edit")

    page.fill({"large": "on"})
    page.press("Save")

    assert site.api("GET", path).json()["spec"]["machineTypes"] == ["large", "retired", "small"]


@pytest.mark.parametrize(
    ("form", "label", "text", "fact"),
    [
        ("new", "Name", "My Quota", "lower-case"),
        ("new", "Name", "", "required"),
        ("new", "Name", "share", "taken"),
        ("new", "Namespace", "a/b", "lower-case"),
        ("new", "Namespace", "nowhere", 'namespace "nowhere"'),
        ("new", "memory", "20 GB", "200Gi"),
        ("new", "memory", "20Ki1", "200Gi"),
        ("new", "gpu", "0.5", "integer"),
        ("new", "Clusters", "-1", "200Gi"),
        ("new", "Lifetime in days", "soon", "whole number"),
        ("new", "Warn at percent", "200", "100"),
        ("new", "Metric 1", "cpuu", '"cpu"'),
        ("new", "Limit 1", "some", "200Gi"),
        ("team", LABELS, "team in blue", "team=blue"),
        ("team", LABELS, "", "*"),
        ("team", "Parent quota", "total", "namespace/name"),
        ("bind", "Bind to namespace", "nowhere", 'namespace "nowhere"'),
        ("bind", "Account", "absent", "Secret"),
        ("ask", "cpu", "lots", "200Gi"),
        ("ask", "Reason", "", "required"),
        ("ask", "Last day", "tomorrow", "a date"),
        ("ask", "Last day", "2001-01-01", "past"),
        ("decide", "cpu", "9", "8"),
        ("decide", "Last day", "2001-01-01", "future"),
        ("fit", "Manifest", "a: [", "YAML"),
        ("amounts", "cpu", "many", "200Gi"),
    ],
)
def test_bad_input_gets_a_sentence_at_its_field(site, unchanged, form, label, text, fact) -> None:
    home, namespace = unchanged
    quota = {"Name": "q", "Namespace": home, "Metric 1": "limits.cpu", "Limit 1": "1"}
    path, valid, button = {
        "new": ("/quotas/new-for-account", quota, "Create"),
        "team": ("/quotas/new", quota | {LABELS: "*"}, "Continue"),
        "bind": (f"/quotas/{home}/share/bind", {"Bind to namespace": home}, "Bind"),
        "ask": (f"/namespaces/{namespace}/ask?quota={home}/share", {"cpu": "1", "Reason": "x"}, "Send the request"),
        "decide": (f"/requests/{namespace}/more", {}, "Approve"),
        "fit": (f"/namespaces/{namespace}/fit", {}, "Check the manifest"),
        "amounts": (f"/namespaces/{namespace}/fit-amounts", {}, "Check"),
    }[form]
    page = Reader(site.url, site.user(OPERATOR), path)

    page.fill({**valid, label: text})
    page.press(button)

    assert mentions(page.error_at(label), fact)
    assert not RAW.search(page.text())


def test_a_request_that_is_sent_twice_is_stored_once(site, home, namespace) -> None:
    page = Reader(site.url, site.user(OPERATOR), f"/namespaces/{namespace}/ask?quota={home}/share")
    page.fill({"cpu": "1", "Reason": "x"})
    form = page.page, page.url
    page.press("Send the request")

    page.page, page.url = form
    page.press("Send the request")

    [stored] = site.api("GET", f"namespaces/{namespace}/quotarequests").json()["items"]
    assert page.status == 409
    page.shows(ERROR, "already", stored["metadata"]["name"])


@pytest.mark.parametrize("path", ["/nowhere", "/namespaces/Blue", "/quotas/a/absent", "/requests/a/b"])
def test_a_wrong_address_gets_a_page_with_a_way_back(site, path) -> None:
    page = Reader(site.url, ADMIN, path)

    assert (page.status, RAW.search(page.text())) == (404, None)
    page.press("Go to the overview")


def test_an_operator_gives_a_quota_a_parent_and_removes_it(site, home, team) -> None:
    metrics = {"cost": "12.5", "requests.memory": "1Ti"}
    selects = {"team": team}
    site.have(
        a_quota(name="department", namespace=home, scope="shared", selects=selects),
        a_quota(name="moved", namespace=team, scope="shared", metrics=metrics, selects=selects),
    )

    for parent in ({"namespace": home, "name": "department"}, {}):
        page = Reader(site.url, site.user(OPERATOR), f"/quotas/{team}/moved/edit")
        page.fill({"Parent quota": "/".join(parent.values())})
        page.press("Save")
        page.shows(EFFECT, "permissions")
        page.press("Save anyway")

        (quota,) = items(site, team, "quotas")
        assert (quota["spec"].get("parentRef", {}), quota["spec"]["metrics"]) == (parent, metrics)


def test_a_missing_parent_is_explained_at_its_field(site, home, team) -> None:
    site.have(
        a_quota(name="existing", namespace=home, scope="shared", selects={"team": team}),
        a_quota(name="orphan", namespace=team, scope="shared", selects={"team": team}),
    )
    page = Reader(site.url, site.user(OPERATOR), f"/quotas/{team}/orphan/edit")

    page.fill({"Parent quota": f"{home}/missing"})
    page.press("Save")

    assert mentions(page.error_at("Parent quota"), f"{home}/missing", "shared")
