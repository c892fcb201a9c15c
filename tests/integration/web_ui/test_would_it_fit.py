"""Tests that "Would it fit?" asks the server the real question, and only offers what would help."""

from collections import Counter
from collections.abc import Iterator, Mapping
from random import Random
from uuid import uuid4

import pytest
from aiohttp import web

from apis.garden.v1beta1.common.omitted_resources import OMITTED
from apis.meta.types.quantity import nanos_of
from tests.helpers.clients.api import Object, path_of
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_meter, a_profile, a_quota, a_shoot, a_worker, an_object
from tests.helpers.ui.callouts import ERROR
from tests.helpers.ui.form_setup import items
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

GPU = "requests.nvidia.com/gpu"
CPU = "requests.cpu"
MEMORY = "requests.memory"
STORAGE = "requests.storage"
VOLUMES = "persistentvolumeclaims"
GOLD = "gold.storageclass.storage.k8s.io/"
SEND = "Send the request"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    with installed(tmp_path_factory.mktemp("ui")) as site:
        meter = a_meter(prices=[{"metric": CPU, "perHour": "0.5"}])
        site.have(a_profile(name="aaa", volumes={"ssd": "premium"}), a_profile(), meter)
        yield site


class Team:
    """A new namespace. Its quotas are stored in the namespace `home`."""

    def __init__(self, site: Installation) -> None:
        self.site = site
        self.name = f"t{uuid4().hex[:6]}"
        self.home = f"{self.name}-admins"
        site.cluster.add_namespace(self.name, labels={"team": self.name})

    def limit(self, metrics: Mapping[str, str], name: str = "team", **spec: object) -> None:
        quota = a_quota(name=name, namespace=self.home, scope="shared", metrics=metrics, selects={"team": self.name})
        quota["spec"] |= spec
        self.site.have(quota)

    def bind(self, name: str, metrics: Mapping[str, str], **spec: object) -> None:
        quota = a_quota(name=name, namespace=self.home, scope="project", metrics=metrics)
        quota["spec"] |= spec
        self.site.have(quota, a_binding(name=name, namespace=self.name, quotas=[name], quota_namespace=self.home))

    def use(self, metrics: Mapping[str, str], binding: str | None = None) -> None:
        self.site.have(a_claim(uuid4().hex, metrics, namespace=self.name, binding=binding))

    def end_access(self, binding: str) -> None:
        """Deletes a binding that has a Shoot, which keeps it terminating."""
        self.site.have(a_shoot(namespace=self.name, binding=binding))
        self.site.api("DELETE", f"namespaces/{self.name}/crosssecretbindings/{binding}").raise_for_status()

    def set_defaults(self, **item: object) -> None:
        self.site.cluster.limit_ranges[self.name] = [
            {"metadata": {"name": "defaults"}, "spec": {"limits": [{"type": "Container", **item}]}}
        ]

    def check(self, fields: Mapping[str, str], form: str = "fit-amounts", user: str = "") -> Reader:
        page = Reader(self.site.url, self.site.user(user or f"edit@{self.name}"), f"/namespaces/{self.name}/{form}")
        page.fill(fields)
        page.press("Check")
        return page

    def grant_all(self) -> None:
        for request in items(self.site, self.name, "quotarequests"):
            path = f"namespaces/{self.name}/quotarequests/{request['metadata']['name']}/approval"
            self.site.api("PUT", path, {"decision": "Grant"}).raise_for_status()

    def admits(self, obj: Object) -> bool:
        answer = self.site.api("POST", f"{path_of(obj)}?dryRun=All", obj)
        assert answer.status_code in (201, 403), answer.text
        return answer.ok


@pytest.fixture
def team(site: Installation) -> Team:
    return Team(site)


def verdict(page: Reader) -> str:
    (headline,) = page.texts("#verdict h2")
    return headline


def offers_a_request(page: Reader) -> bool:
    return any("/ask" in element.get("action", element.get("href", "")) for element in page.page.iter())


@pytest.mark.parametrize("count", ["pods", "count/pods"])
def test_a_pod_counts_as_a_pod(team: Team, count: str) -> None:
    team.limit({count: "3", CPU: "10", MEMORY: "10Gi"})
    team.use({count: "3"})

    assert verdict(team.check({CPU: "1", MEMORY: "1Gi"})) == "It does not fit"


@pytest.mark.parametrize(
    ("metric", "text", "advice"),
    [(MEMORY, "500", "unit"), (MEMORY, "500m", "unit"), (GPU, "0.5", "whole"), ("pods", "0", "whole")],
)
def test_an_amount_that_is_surely_a_slip_is_an_error_at_its_field(team: Team, metric, text, advice) -> None:
    team.limit({MEMORY: "10Gi", GPU: "4", "pods": "5"})

    page = team.check({MEMORY: "1Gi", metric: text})

    assert not page.select("#verdict")
    assert advice in page.error_at(metric)


def test_a_quota_that_only_warns_gives_its_warning_and_needs_no_request(team: Team) -> None:
    team.limit({GPU: "4"}, action="Warn")

    page = team.check({GPU: "8"})

    page.shows("#verdict li", "Warn", "exceeded quota", f"{team.home}/team")
    assert page.fits()
    assert "missing" not in page.text()
    assert not offers_a_request(page)


@pytest.mark.parametrize(("form", "fields"), [("fit", {}), ("fit-amounts", {"cpu": "2"})])
def test_a_terminating_binding_is_not_offered(team: Team, form: str, fields: dict[str, str]) -> None:
    team.bind("first", {"cpu": "20"})
    team.end_access("first")
    team.bind("second", {"cpu": "20"})

    page = team.check(fields, form)

    assert verdict(page) == "It fits"
    assert page.choices("Binding") == ["CrossSecretBinding/second"]


def test_the_volume_type_is_one_of_the_machine_types_profile(team: Team) -> None:
    team.bind("share", {"cpu": "20"})

    assert verdict(team.check({"Machine type": "aws/aws/small"}, "fit")) == "It fits"
    page = team.check({"Machine type": "aws/aws/small", "Volume type": "ssd"}, "fit")
    assert mentions(page.error_at("Volume type"), "aws", "gp2")


def test_no_request_is_offered_while_something_else_refuses(team: Team) -> None:
    team.bind("share", {"gpu": "0"}, machineTypes=["small"])

    page = team.check({"Machine type": "aws/aws/gpu", "Volume type": "gp2"}, "fit")

    page.shows("#verdict li", "GPUs", f"{team.home}/share")
    assert not offers_a_request(page)


def test_no_request_is_offered_while_a_total_refuses_too(site, team: Team) -> None:
    team.limit({"cpu": "1"})
    total = a_quota(name="total", namespace=team.home, metrics={"cpu": "1"})
    site.have(total, a_binding(namespace=team.name, quotas=["total"], quota_namespace=team.home))

    page = team.check({}, "fit")

    page.shows("section", f"{team.home}/total", "cannot raise")
    assert not offers_a_request(page)


def test_a_request_is_offered_for_a_manifest_that_relies_on_defaults(site, team: Team) -> None:
    team.bind("binding", {"cpu": "1"})
    limits = [{"type": "Machine", "default": {"storage.standard": "20Gi"}}]
    metadata = {"name": "defaults", "namespace": team.name}
    site.have(a_quota() | {"kind": "ShootLimitRange", "metadata": metadata, "spec": {"limits": limits}})
    worker = a_worker()
    del worker["volumeSize"]
    page = Reader(site.url, ADMIN, f"/namespaces/{team.name}/fit")

    page.submit({"manifest": str(a_shoot(namespace=team.name, workers=[worker]))})

    page.shows("#verdict li", "default", "ShootLimitRange")
    assert offers_a_request(page)


def test_a_limit_without_a_request_is_the_request_too(team: Team) -> None:
    team.limit({CPU: "10", "limits.cpu": "100"})

    page = team.check({"limits.cpu": "20"})

    assert verdict(page) == "It does not fit"
    page.shows("#verdict li", "CPUs", 20, 10)


def test_pods_have_no_binding(team: Team) -> None:
    team.limit({CPU: "10"})
    team.bind("share", {"cost": "1"})
    team.use({"cost": "1"}, "share")

    assert verdict(team.check({CPU: "1"})) == "It fits"


def test_a_pod_must_state_what_a_quota_limits_unless_it_gets_a_default(team: Team) -> None:
    team.limit({CPU: "1", MEMORY: "4Gi"})

    page = team.check({CPU: "2"})
    page.shows("#verdict.over li", MEMORY, "LimitRange")
    assert not offers_a_request(page)

    team.set_defaults(defaultRequest={"memory": "3Gi"})
    assert [verdict(team.check({CPU: "0.5", "pods": pods})) for pods in "12"] == ["It fits", "It does not fit"]


@pytest.mark.parametrize("item", [{"max": {"cpu": "1"}}, {"min": {"cpu": "3"}}, {"default": {"cpu": "1"}}])
def test_a_pod_that_kubernetes_refuses_does_not_fit(team: Team, item: Object) -> None:
    team.limit({CPU: "10"})
    team.set_defaults(**item)

    assert verdict(team.check({CPU: "2"})) == "It does not fit"


@pytest.mark.parametrize(("cpus", "expected"), [("2", "It fits"), ("3", "It does not fit")])
def test_the_cost_is_only_a_doubt_for_those_who_cannot_read_the_prices(team: Team, cpus: str, expected: str) -> None:
    team.limit({CPU: "10", "cost": "1"})

    assert verdict(team.check({CPU: cpus}, user=ADMIN)) == expected
    assert verdict(team.check({CPU: cpus})) == "It may not fit"


def test_a_full_limit_on_cost_is_not_blamed_with_a_made_up_price(team: Team) -> None:
    team.limit({CPU: "10", "cost": "1"})
    team.use({"cost": "1"})

    page = team.check({CPU: "1"})

    assert "0.000000001" not in page.text()
    assert not page.fits()


def test_a_spent_budget_refuses_pods_and_may_refuse_other_things_that_have_a_price(team: Team) -> None:
    team.limit({"requests.storage": "10Gi"}, budget={"period": "Once", "metrics": {"cost": "1"}})
    team.use({"cost": "50"})
    budget = {"spec": {"budget": {"metrics": {"cost": "1n"}}}}
    team.site.api("PATCH", f"namespaces/{team.home}/quotas/team", budget).raise_for_status()
    wait_until(lambda: verdict(page := team.check({CPU: "1"})) == "It does not fit" and "is spent" in page.text())
    page = team.check({CPU: "1"})

    page.fill({"requests.storage": "1Gi"})
    page.press("Check these amounts")

    assert verdict(page) == "It may not fit"


def test_two_short_quotas_lead_to_two_requests_that_are_enough(site, team: Team) -> None:
    team.limit({CPU: "10"})
    team.limit({GPU: "1", CPU: "12"}, "department")
    fields = {CPU: "12.5", GPU: "2"}
    page = team.check(fields)

    page.press(SEND)
    page.press(SEND)

    asked = {
        request["spec"]["quotaRef"]["name"]: request["spec"]["metrics"]
        for request in items(site, team.name, "quotarequests")
    }
    assert asked == {"team": {CPU: "2.5"}, "department": {CPU: "0.5", GPU: "1"}}
    team.grant_all()
    assert team.check(fields).fits()


@pytest.mark.parametrize("cpus", ["1", "200"])
def test_a_limit_and_a_budget_of_one_quota_lead_to_one_request_that_is_enough(site, team: Team, cpus: str) -> None:
    team.limit({CPU: "1"})
    team.use({CPU: "1"})
    budget = {"spec": {"budget": {"period": "Once", "metrics": {CPU: "1n"}}}}
    site.api("PATCH", f"namespaces/{team.home}/quotas/team", budget).raise_for_status()
    wait_until(lambda: "is spent" in team.check({CPU: "1"}).text("verdict"))

    page = team.check({CPU: cpus})
    page.fill({"More CPU budget": "1000"})
    page.press(SEND)

    assert len(items(site, team.name, "quotarequests")) == 1
    assert not offers_a_request(team.check({CPU: cpus}))
    team.grant_all()
    assert team.check({CPU: cpus}).fits()


@pytest.mark.parametrize("period", ["Once", "Month"])
@pytest.mark.parametrize("limit", ["1", "10"])
def test_the_member_says_how_much_more_budget_they_need(site, team: Team, period: str, limit: str) -> None:
    team.limit({CPU: limit})
    team.use({CPU: "1"})
    budget = {"spec": {"budget": {"period": period, "metrics": {CPU: "1n"}}}}
    site.api("PATCH", f"namespaces/{team.home}/quotas/team", budget).raise_for_status()
    wait_until(lambda: "is spent" in team.check({CPU: "1"}).text("verdict"))

    page = team.check({CPU: "1"})
    if limit == "10":
        page.press("Request more budget")

    fields = {field.get("name"): field.get("value", "") for field in page.select("input")}
    assert fields[f"spec.budget.metrics[{CPU}]"] == fields["spec.expirationTime"] == ""


@pytest.mark.parametrize(
    ("limits", "fields", "heading"),
    [
        ({"pods": "1"}, {"pods": "2"}, "Request 1 more pod"),
        ({"cost": "1"}, {"cost": "3.41"}, "Request 2.41 more per hour"),
        ({CPU: "1"}, {CPU: "31.5"}, "Request 30.5 more CPUs"),
    ],
)
def test_the_missing_amount_is_named_in_plain_english(team: Team, limits, fields, heading: str) -> None:
    team.limit(limits)

    assert heading in team.check(fields).texts("form h2")


@pytest.mark.parametrize(("limit", "action"), [("4", "Warn"), ("32", "Deny")])
def test_a_warning_has_the_cpus_as_they_were_typed(team: Team, limit: str, action: str) -> None:
    team.limit({CPU: limit}, action=action)

    team.check({CPU: "30.5"}).shows("#verdict li", "30.5", limit)


def test_no_request_is_offered_for_an_amount_that_would_spend_a_fresh_budget_at_once(team: Team) -> None:
    team.limit({CPU: "10"}, budget={"period": "Month", "metrics": {CPU: "100"}})

    page = team.check({CPU: "2Gi"})

    page.shows("#verdict li", "within a minute")
    assert not offers_a_request(page)


@pytest.mark.parametrize("fields", [{"pods": "1e18", CPU: "1e18"}, {"pods": "-1"}, {CPU: "-1"}, {CPU: "9e99"}])
def test_an_absurd_amount_never_fits(team: Team, fields: dict[str, str]) -> None:
    team.limit({CPU: "10"})

    page = team.check(fields)

    assert page.status < 500
    assert page.select(ERROR)
    assert not page.select("#verdict.ok")


def test_a_pending_request_is_not_offered_again(site, team: Team) -> None:
    team.limit({CPU: "10"})
    team.check({CPU: "12"}).press(SEND)
    (request,) = items(site, team.name, "quotarequests")

    same, larger = (team.check({CPU: cpus}) for cpus in ("12", "13"))

    assert (offers_a_request(same), offers_a_request(larger)) == (False, True)
    for page in (same, larger):
        page.shows(".card", request["metadata"]["name"], "pending")


def test_a_request_only_asks_for_what_the_pending_ones_leave_missing(site, team: Team) -> None:
    team.limit({GPU: "0", CPU: "10"})
    team.check({GPU: "4", CPU: "1"}).press(SEND)

    more_gpus, more_cpus = (team.check(amounts) for amounts in ({GPU: "6", CPU: "1"}, {GPU: "4", CPU: "13"}))

    assert more_gpus.control("More GPUs").get("value") == "2"
    more_gpus.shows("form h2", "2 more GPUs")
    assert [label for label in more_cpus.texts("label") if label.startswith("More")] == ["More CPUs"]
    more_gpus.press(SEND)
    more_cpus.press(SEND)
    team.grant_all()
    assert items(site, team.name, "appliedquotas")[0]["status"]["hard"] == {GPU: "6", CPU: "13"}


def test_a_pending_request_for_another_metric_is_not_mentioned(team: Team) -> None:
    team.limit({GPU: "0", CPU: "10"})
    team.check({GPU: "4", CPU: "1"}).press(SEND)

    page = team.check({CPU: "13"})

    assert page.control("More CPUs").get("value") == "3"
    assert not mentions(page.text(), "pending")


def test_a_request_that_is_being_deleted_does_not_count_as_pending(site, team: Team) -> None:
    team.limit({CPU: "10"})
    team.check({CPU: "12"}).press(SEND)
    (request,) = items(site, team.name, "quotarequests")
    path = f"namespaces/{team.name}/quotarequests/{request['metadata']['name']}"
    site.api("PATCH", path, {"metadata": {"finalizers": ["example.com/keep"]}}).raise_for_status()
    site.api("DELETE", path).raise_for_status()

    assert team.check({CPU: "12"}).control("More CPUs").get("value") == "2"


def test_the_missing_memory_is_requested_in_a_readable_unit(team: Team) -> None:
    team.limit({MEMORY: "1G"})

    page = team.check({MEMORY: "64Gi"})

    page.shows("#verdict li", "64Gi")
    assert page.control("More memory").get("value") == "64583Mi"


@pytest.fixture(params=["Warn", "Observe"])
def lenient_meter(site: Installation, request: pytest.FixtureRequest) -> Iterator[None]:
    site.api("PATCH", "meters/pods", {"spec": {"action": request.param}}).raise_for_status()
    yield
    site.api("PATCH", "meters/pods", {"spec": {"action": "Deny"}}).raise_for_status()


@pytest.mark.usefixtures("lenient_meter")
@pytest.mark.parametrize("user", ["", ADMIN])
def test_pods_are_admitted_under_a_meter_that_does_not_refuse(team: Team, user: str) -> None:
    team.limit({CPU: "10"})

    page = team.check({CPU: "12"}, user=user)

    assert verdict(page) == "It exceeds a quota, but would be admitted"
    page.shows("#verdict li", f"{team.home}/team", 12, 10)
    assert "missing" not in page.text()
    assert mentions(verdict(team.check({}, user=user)), "omits", "would be admitted")
    assert verdict(team.check({CPU: "12", "limits.cpu": "1"}, user=user)) == "It does not fit"


@pytest.mark.usefixtures("lenient_meter")
def test_a_member_cannot_tell_which_meter_does_not_refuse(team: Team) -> None:
    team.limit({CPU: "10", "cost": "100"})

    page = team.check({CPU: "12"})

    assert verdict(page) == "It may not fit"
    assert offers_a_request(page)
    assert team.check({CPU: "12"}, user=ADMIN).fits()


def have_resource_quota(team: Team, monkeypatch: pytest.MonkeyPatch, used: Object, **spec: object) -> None:
    quota = {"metadata": {"name": "legacy"}, "spec": spec, "status": {"used": used}}
    others = team.site.cluster._core_list

    async def core_list(request: web.BaseRequest, user: str) -> web.StreamResponse:
        if request.path.endswith(f"/{team.name}/resourcequotas"):
            return web.json_response({"metadata": {}, "items": [quota]})
        return await others(request, user)

    monkeypatch.setattr(team.site.cluster, "_core_list", core_list)


@pytest.mark.parametrize(
    ("spec", "cpus", "expected"),
    [
        ({"hard": {"cpu": "4"}}, "3", "It fits"),
        ({"hard": {"cpu": "4"}}, "4", "It does not fit"),
        ({"hard": {"cpu": "4"}}, "11", "It does not fit"),
        ({"hard": {"cpu": "4"}, "scopes": ["Terminating"]}, "4", "It may not fit"),
        ({"hard": {"limits.memory": "4Gi"}}, "1", "It does not fit"),
        ({"hard": {"cpu": "0.5"}}, "0", "It fits"),
    ],
)
def test_pods_must_also_fit_a_resource_quota(team: Team, monkeypatch, spec: Object, cpus: str, expected: str) -> None:
    team.limit({CPU: "10"})
    have_resource_quota(team, monkeypatch, {"cpu": "1", "limits.memory": "0"}, **spec)

    page = team.check({CPU: cpus})

    assert verdict(page) == expected
    assert mentions(page.text("verdict"), "ResourceQuota", "legacy") == (expected != "It fits")
    assert not offers_a_request(page)


@pytest.mark.parametrize(
    ("bounds", "fields", "expected"),
    [
        ({"max": {"storage": "10Gi"}}, {STORAGE: "10Gi"}, "It fits"),
        ({"max": {"storage": "10Gi"}}, {STORAGE: "50Gi"}, "It may not fit"),
        ({"max": {"storage": "10Gi"}}, {GOLD + STORAGE: "50Gi"}, "It may not fit"),
        ({"max": {"storage": "10Gi"}}, {STORAGE: "50Gi", VOLUMES: "4"}, "It does not fit"),
        ({"max": {"storage": "10Gi"}}, {STORAGE: "50Gi", VOLUMES: "5"}, "It may not fit"),
        ({"min": {"storage": "10Gi"}}, {STORAGE: "5Gi"}, "It does not fit"),
    ],
)
def test_storage_is_checked_against_a_limit_range(team: Team, bounds: Object, fields, expected: str) -> None:
    team.limit({STORAGE: "100Gi", GOLD + STORAGE: "100Gi", VOLUMES: "9"})
    team.set_defaults(type="PersistentVolumeClaim", **bounds)

    page = team.check(fields)

    assert verdict(page) == expected
    assert mentions(page.text("verdict"), "LimitRange", "10Gi") == (expected != "It fits")


@pytest.mark.parametrize(
    ("entered", "limited"),
    [
        (STORAGE, VOLUMES),
        (STORAGE, f"count/{VOLUMES}"),
        (GOLD + STORAGE, GOLD + VOLUMES),
        (GOLD + STORAGE, STORAGE),
        ("services.loadbalancers", "services"),
    ],
)
def test_an_amount_also_needs_the_objects_that_have_it(team: Team, monkeypatch, entered: str, limited: str) -> None:
    amount = "50Gi" if entered.endswith(STORAGE) else "1"
    team.limit({entered: amount})
    assert team.check({entered: amount}).fits()

    have_resource_quota(team, monkeypatch, {limited: "0"}, hard={limited: "0"})
    team.check({entered: amount}).shows("#verdict.over li", "ResourceQuota", limited)

    monkeypatch.undo()
    team.limit({limited: "0"}, "department")
    team.check({entered: amount}).shows("#verdict.over li", f"{team.home}/department")


def test_a_resource_quota_without_a_status_is_a_doubt(team: Team, monkeypatch) -> None:
    team.limit({CPU: "10"})
    have_resource_quota(team, monkeypatch, {}, hard={"cpu": "4"})

    assert verdict(team.check({CPU: "1"})) == "It may not fit"


@pytest.mark.parametrize(
    ("form", "fields", "fact"), [("fit", {}, "region"), ("fit-amounts", {"cpu": "1"}, "ResourceQuotas")]
)
def test_a_verdict_says_what_it_did_not_check(team: Team, form: str, fields: dict[str, str], fact: str) -> None:
    team.bind("share", {"cpu": "20"})

    team.check(fields, form).shows("#verdict.ok small", "Not checked", fact)


@pytest.mark.parametrize("quotas", [["share"], []])
def test_a_limit_range_explains_its_refusal_and_does_not_hide_the_type_that_fits(site, team: Team, quotas) -> None:
    sizes = {"huge": 32, "tiny": 4} | {f"medium-{number}": 6 for number in range(6)}
    machines = {name: {"cpu": str(cpus), "gpu": "0", "memory": "8Gi"} for name, cpus in sizes.items()}
    spec = {"limits": [{"type": "Machine", "max": {"cpu": "4"}}]}
    site.have(
        a_profile(name=team.name, machines=machines),
        an_object("ShootLimitRange", name="sizes", namespace=team.name, spec=spec),
        a_quota(name="share", namespace=team.home, scope="project", metrics={"cpu": "100"}),
        a_binding(namespace=team.name, quotas=quotas, quota_namespace=team.home),
    )

    page = team.check({"Machine type": f"{team.name}/aws/huge"}, "fit")

    assert page.texts("section dt") == ["tiny"]
    page.shows("#verdict.over li", "machine", "4 CPUs", 32, f"{team.name}/sizes")
    assert "fit-" not in page.text("verdict")


def test_storage_only_counts_against_a_binding_that_the_user_chooses(team: Team) -> None:
    storage = "requests.storage"
    team.limit({storage: "10Gi"})
    team.bind("share", {storage: "1Gi", "cpu": "1"})

    assert verdict(team.check({storage: "5Gi"})) == "It fits"
    assert verdict(team.check({storage: "5Gi", "Binding": "CrossSecretBinding/share"})) == "It does not fit"
    assert verdict(team.check({"cpu": "2"})) == "It does not fit"


def test_the_request_that_is_offered_for_a_cluster_is_enough(team: Team) -> None:
    team.bind("share", {"cpu": "3", "memory": "10G", "storage.standard": "10Gi", "shoots": "0"})
    shoot = a_shoot(namespace=team.name, binding="share", workers=[a_worker(maximum=2, size="20Gi")])
    assert not team.admits(shoot)

    team.check({"Machine type": "aws/aws/small"}, "fit").press(SEND)
    team.grant_all()

    assert team.admits(shoot)


def add_random_bindings(team: Team, random: Random) -> None:
    """Gives a team a usable binding, and perhaps a terminating one before it."""
    if random.random() < 0.5:
        team.bind("ended", {"cpu": "20"})
        team.end_access("ended")
    limits = {"cpu": str(random.randint(2, 10)), "gpu": str(random.randint(0, 2))}
    team.bind("usable", limits, **random.choice([{}, {}, {"machineTypes": ["small", "large"]}]))


def test_the_verdict_on_random_clusters_is_that_of_a_dry_run(site) -> None:
    random = Random(135)
    verdicts: Counter[bool] = Counter()
    for _ in range(6):
        add_random_bindings(team := Team(site), random)
        for _ in range(6):
            profile, volume = random.choice([("aaa", "ssd"), ("aws", "gp2")])
            machine = random.choice(["small", "large", "gpu"])
            worker = a_worker(machine=machine, maximum=2, volume=volume, size="20Gi")
            shoot = a_shoot("new", namespace=team.name, binding="usable", profile=profile, workers=[worker])

            page = team.check({"Machine type": f"{profile}/aws/{machine}"}, "fit")

            assert page.fits() == team.admits(shoot), page.text()
            verdicts[page.fits()] += 1
    assert min(verdicts[True], verdicts[False]) >= 8


def claim_of_pod(team: Team, fields: Mapping[str, str], defaults: Mapping[str, str]) -> Object:
    """Returns the claim that the meter creates for a pod, after Kubernetes has filled in its requests."""
    limits = {metric: text for metric, text in fields.items() if metric.startswith("limits.")}
    metrics = {
        **defaults,
        **{metric.replace("limits.", "requests."): text for metric, text in limits.items()},
        **fields,
    }
    omitted = sorted({CPU, MEMORY, "limits.cpu", "limits.memory"} - metrics.keys())
    claim = a_claim("pod", metrics | {"pods": "1", "count/pods": "1"}, namespace=team.name, binding=None)
    claim["metadata"]["annotations"] = (
        {OMITTED: "1:" + ";".join(f"{metric}=main" for metric in omitted)} if omitted else {}
    )
    return claim


def test_the_verdict_on_random_pods_is_that_of_a_dry_run(site) -> None:
    random = Random(135)
    verdicts: Counter[bool] = Counter()

    def amount(metric: str, most: int) -> str:
        return f"{random.randint(1, most)}{'Gi' * metric.endswith('memory')}"

    for _ in range(10):
        team = Team(site)
        limited = random.sample([CPU, MEMORY, "limits.cpu", GPU, "pods", "count/pods"], 3)
        team.limit({metric: amount(metric, 8) for metric in limited}, action=random.choice(["Deny"] * 5 + ["Warn"]))
        team.use(dict.fromkeys(limited, "1"))
        team.bind("share", {"cost": "1"})
        team.use({"cost": "1"}, "share")
        defaults = random.choice([{}, {MEMORY: "2Gi"}])
        team.set_defaults(defaultRequest={"memory": defaults[MEMORY]} if defaults else {})
        for _ in range(6):
            offered = [CPU, MEMORY, "limits.cpu", *{GPU}.intersection(limited)]
            fields = {metric: amount(metric, 4) for metric in offered if random.random() < 0.7}
            if nanos_of(fields.get(CPU, "0")) > nanos_of(fields.get("limits.cpu", "9")):
                del fields[CPU]

            page = team.check(fields)

            assert page.fits() == team.admits(claim_of_pod(team, fields, defaults)), (fields, page.text())
            verdicts[page.fits()] += 1
    assert min(verdicts[True], verdicts[False]) >= 15
