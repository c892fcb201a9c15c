"""The condition Enforced and its warnings, on a server whose clock is set. The tests report for the meters."""

import shlex
from collections.abc import Iterator
from contextlib import suppress
from datetime import timedelta
from functools import partial

import pytest
import yaml

from admission.meter_pricing.limited_metrics import MAX_ADDED_NAMES
from apis.garden.v1beta1.common.fields import enforced_condition
from apis.garden.v1beta1.quotas.quota import ready_condition
from apis.meta.field_errors import go_quote
from apis.meta.types.times import format_rfc3339
from tests.helpers.clients.api import Api, Object
from tests.helpers.extreme_times import EXTREME_TIMES, TIMES_BEYOND_THE_CALENDAR
from tests.helpers.facts import mentions
from tests.helpers.fakes.clock import NOW
from tests.helpers.meter.cluster_reports import report_entries
from tests.helpers.objects.builders import (
    a_binding,
    a_claim,
    a_core,
    a_meter,
    a_metered_cluster,
    a_profile,
    a_quota,
    a_shoot,
    an_entry,
)
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import until

BLUE = {"team": "blue"}
METERED = {"matchLabels": {"metered": "true"}}
NAMESPACES = {
    "blue-a": BLUE | {"metered": "true"},
    "blue-b": BLUE,
    "red": {"team": "red"},
    "kube-system": {"team": "system"},
    **{f"many-{number:02}": {"team": "many"} for number in range(12)},
}
QUOTA = "namespaces/garden-trial/quotas/quota"
MERGE = {"Content-Type": "application/merge-patch+json"}
TABLE = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    return SetClock(tmp_path_factory.mktemp("clock") / "now", NOW)


@pytest.fixture(scope="module")
def server(clock: SetClock, module_etcd_url: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    folder = tmp_path_factory.mktemp("manifests")
    namespaces = []
    for name, labels in NAMESPACES.items():
        namespaces.append(a_core("Namespace", name))
        namespaces[-1]["metadata"]["labels"] = labels
    (folder / "namespaces.yaml").write_text(yaml.safe_dump_all(namespaces))
    arguments = ("--admission-manifests-dir", str(folder))
    data = tmp_path_factory.mktemp("server") / "data"
    with clock.server(data, module_etcd_url, arguments=arguments) as process:
        yield process


def for_pods(selects: dict[str, str] = BLUE, **fields: str) -> Object:
    quota = a_quota(scope="shared", metrics={"requests.cpu": "32"}, selects=selects)
    quota["metadata"] |= fields
    return quota


async def report(
    api: Api, clock: SetClock, status: str, reason: str = "Reported", name: str = "east", **entry: object
) -> None:
    """Reports for a cluster of the Meter pods, a second after whatever happened last."""
    clock.set(clock.now + timedelta(seconds=1))
    condition = {"type": "Ready", "status": status, "reason": reason, "message": "red/secret-pod"}
    condition["lastTransitionTime"] = format_rfc3339(clock.now)
    await report_entries(api, name, {"name": "pods", "conditions": [condition], **entry})


async def edit_meter(api: Api, **spec: object) -> None:
    assert (await api.request("PATCH", "meters/pods", {"spec": spec}, headers=MERGE)).status == 200


async def applied(api: Api, namespace: str = "blue-b") -> Object:
    (quota,) = await api.items("AppliedQuota", namespace)
    return enforced_condition(quota) or {}


async def becomes(api: Api, status: str, reason: str, namespace: str = "blue-b") -> str:
    """Waits for the quota's condition, and returns its message. The AppliedQuota has to agree."""
    quota: Object = {}

    def state(condition: Object | None) -> tuple[str, str]:
        assert condition
        return condition["status"], condition["reason"]

    async def has_come() -> bool:
        quota.update((await api.request("GET", QUOTA)).body)
        return state(enforced_condition(quota)) == (status, reason)

    with suppress(TimeoutError):
        await until(has_come)
    stored = enforced_condition(quota) or {}
    assert state(stored) == state(await applied(api, namespace)) == (status, reason)
    assert (ready_condition(quota) or {})["status"] == "True"
    assert "in force" not in str(quota)
    assert "secret-pod" not in str(quota)
    return str(stored["message"])


async def test_each_fault_of_a_meter_comes_and_goes(api: Api, clock: SetClock) -> None:
    await api.have(for_pods())
    assert mentions(await becomes(api, "False", "NoMeter"), "Meter pods")
    await api.have(a_meter())
    await becomes(api, "Unknown", "MeterStarting")
    await report(api, clock, "True")
    await becomes(api, "True", "Metered")

    for action, reason in (("Observe", "OnlyObserves"), ("Warn", "OnlyWarns")):
        await edit_meter(api, action=action)
        assert "kubectl patch meter pods" in await becomes(api, "False", reason)
    await edit_meter(api, action="Deny", failurePolicy="Ignore")
    await becomes(api, "True", "FailsOpen")
    await edit_meter(api, failurePolicy="Fail")
    await becomes(api, "True", "Metered")

    await report(api, clock, "True", "Observing")
    assert "without --observe" in await becomes(api, "False", "OnlyObserves")
    await report(api, clock, "False", "EmergencySwitch")
    await becomes(api, "False", "EmergencySwitch")
    await report(api, clock, "True", "Skipped")
    await becomes(api, "False", "MeterSkipped")
    await report(api, clock, "True", name="west")
    await becomes(api, "True", "Metered")

    await api.request("DELETE", "meters/pods")
    await becomes(api, "False", "NoMeter")


async def test_a_meter_may_be_unready_for_two_minutes_and_in_shoots_for_ever(api: Api, clock: SetClock) -> None:
    await api.have(a_meter(), for_pods())
    clock.set(clock.now + timedelta(minutes=2))
    assert (await applied(api))["reason"] == "MeterNotReady"
    await report(api, clock, "True")
    await becomes(api, "True", "Metered")

    await report(api, clock, "False", "Charging")
    clock.set(clock.now + timedelta(seconds=119))
    await becomes(api, "True", "Metered")
    clock.set(clock.now + timedelta(seconds=1))
    assert "administrator can run `kubectl describe meter pods`" in await becomes(api, "False", "MeterNotReady")
    await report(api, clock, "True")
    await becomes(api, "True", "Metered")

    await api.have(a_profile(), a_binding())
    shoot = (await api.create(a_shoot())).body["metadata"]
    owner = {key: shoot[key] for key in ("namespace", "name", "uid")}
    await api.have(a_metered_cluster("shoot", shootRef=owner))
    await report(api, clock, "False", name="shoot")
    clock.set(clock.now + timedelta(hours=1))
    await becomes(api, "True", "Metered")


async def test_a_cluster_that_is_unready_since_an_extreme_time_causes_no_errors(api: Api) -> None:
    await api.have(a_meter(), for_pods())
    await report_entries(api, "east", an_entry())

    for number, since in enumerate(EXTREME_TIMES):
        await report_entries(api, "east", an_entry("Charging", since=since))

        await becomes(api, "False", "MeterNotReady")
        edit = {"spec": {"metrics": {"requests.cpu": str(number)}}}
        assert (await api.request("PATCH", QUOTA, edit, headers=MERGE)).status == 200
        for path in ("bills", "namespaces/blue-b/bills", "usagereports"):
            answer = await api.request("GET", path)
            assert answer.status == 200, (since, path)
            assert mentions(str(answer.body["items"][0].get("warnings")), "kubectl describe meter pods")
        for path in ("meters", "meteredclusters", "quotas", "namespaces/blue-b/appliedquotas"):
            assert (await api.request("GET", path, headers=TABLE)).status == 200

    for since in TIMES_BEYOND_THE_CALENDAR:
        patch = {"status": {"meters": [an_entry("Charging", since=since)]}}
        assert (await api.request("PATCH", "meteredclusters/east/status", patch, headers=MERGE)).status == 422


async def test_each_namespace_learns_only_whether_it_is_left_out_itself(api: Api, clock: SetClock) -> None:
    await api.have(a_meter(namespaceSelector=METERED))
    await report(api, clock, "True")

    created = await api.create(for_pods({}))

    message = await becomes(api, "False", "NamespacesNotMetered")
    [warning] = created.warnings
    assert mentions(warning, "partly enforced", go_quote(message).strip('"'))
    assert mentions(message, "blue-b", "many-00", "many-08", "4 more", "kube-system")
    assert not mentions(message, "blue-a")
    assert (await applied(api, "blue-a"))["status"] == "True"
    own = (await applied(api, "blue-b"))["message"]
    assert mentions(own, "Meter pods", "`kubectl label --overwrite namespace blue-b metered=true`")
    assert not any(other in own for other in ("blue-a", "many-", "kube-system"))
    for path in (QUOTA, "namespaces/red/appliedquotas"):
        (row,) = (await api.request("GET", path, headers=TABLE)).body["rows"]
        assert {"False", "NamespacesNotMetered"} <= set(row["cells"])

    selector = {"spec": {"namespaceSelector": METERED}}
    changed = await api.request("PATCH", QUOTA, selector, headers=MERGE)
    assert (enforced_condition(changed.body) or {})["status"] == "Unknown"
    await becomes(api, "True", "Metered", "blue-a")


@pytest.mark.parametrize("expressions", [[], [{"key": "team", "operator": "NotIn", "values": ["red"]}]])
async def test_the_command_in_the_message_takes_out_kube_system_and_nothing_else(
    api: Api, clock: SetClock, expressions: list[Object]
) -> None:
    quota = for_pods()
    quota["spec"]["namespaceSelector"] = {"matchExpressions": expressions} if expressions else {}
    await api.have(a_meter(), quota)
    await report(api, clock, "True")
    message = await becomes(api, "False", "NamespacesNotMetered", "kube-system")
    *command, patch = shlex.split(message.split("`")[1])

    headers = {"Content-Type": "application/json-patch+json"}
    patched = await api.request("PATCH", QUOTA, yaml.safe_load(patch), headers=headers)

    assert " ".join(command) == "kubectl patch squota quota -n garden-trial --type=json -p"
    assert patched.body["spec"]["namespaceSelector"]["matchExpressions"][:-1] == expressions
    await becomes(api, "True", "Metered")


async def test_a_namespace_that_the_meter_excludes_is_not_said_to_be_limited(api: Api, clock: SetClock) -> None:
    await api.have(a_meter(namespaceSelector=METERED))
    await report(api, clock, "True", excludedNamespaces=["blue-b", "red"])
    # Before the report, the quota would have had the same reason, because blue-b lacks the Meter's label.
    await api.have(for_pods())

    message = await becomes(api, "False", "NamespacesNotMetered")

    assert (await applied(api, "blue-a"))["status"] == "True"
    assert not mentions(message, "red")
    # Labeling the namespace wouldn't help, so the only command is the one that changes the selector.
    (command,) = message.split("`")[1::2]
    patch = yaml.safe_load(shlex.split(command)[-1])
    headers = {"Content-Type": "application/json-patch+json"}
    assert (await api.request("PATCH", QUOTA, patch, headers=headers)).status == 200
    await becomes(api, "True", "Metered", "blue-a")


async def test_a_child_is_told_no_namespace_outside_its_parent(api: Api, clock: SetClock) -> None:
    await api.have(a_meter(namespaceSelector=METERED))
    await report(api, clock, "True")
    child = for_pods({}, namespace="department")
    path = "namespaces/department/quotas/quota"
    child["spec"]["parentRef"] = {"namespace": "garden-trial", "name": "quota"}

    orphan = await api.create(child, dry_run=True)
    await api.have(for_pods())
    created = await api.create(child)

    await until(lambda: api.has_settled(path))
    message = (enforced_condition((await api.request("GET", path)).body) or {})["message"]
    [missing_parent] = orphan.warnings
    assert mentions(missing_parent, "spec.parentRef", "garden-trial/quota")
    [warning] = created.warnings
    assert mentions(warning, "partly enforced", message)
    assert mentions(message, "`kubectl label --overwrite namespace blue-b metered=true`")
    await api.request("DELETE", QUOTA)

    async def is_detached() -> bool:
        condition = enforced_condition((await api.request("GET", path)).body) or {}
        return (condition["status"], condition["reason"]) == ("False", "ParentNotFound")

    await until(is_detached)


async def test_cpu_needs_a_profile_or_a_meter_that_names_it(api: Api, clock: SetClock) -> None:
    await api.have(a_quota(scope="shared", metrics={"cpus": "2"}, selects=BLUE))
    assert "use requests.cpu" in await becomes(api, "False", "NothingCharges")
    await api.have(profile := a_profile())
    await becomes(api, "True", "NoMeterNeeded")
    await api.delete_object(profile)
    await becomes(api, "False", "NothingCharges")
    await api.have(a_meter(charges=[{"metrics": "{'cpu': 1}"}]))
    await report(api, clock, "True")
    await becomes(api, "True", "Metered")


async def test_a_load_balancer_does_not_make_a_selecting_quota_one_for_shoots(api: Api) -> None:
    await api.have(a_quota(scope="shared", metrics={"cpu": "4", "loadbalancer": "1"}, selects=BLUE))

    assert "use requests.cpu" in await becomes(api, "False", "NothingCharges")


@pytest.mark.parametrize("scope", ["secret", "project", "shared"])
async def test_a_limit_on_a_volume_type_is_not_enforced_unless_it_is_also_a_class(api: Api, scope: str) -> None:
    selects = BLUE if scope == "shared" else None
    await api.have(
        a_profile(volumes={"fast-disk": "premium"}),
        a_quota(scope=scope, metrics={"disk.fast-disk": "1Gi"}, selects=selects),
        a_binding(namespace="blue-b", quotas=[] if selects else ["quota"]),
    )

    async def both_show(status: str) -> bool:
        for path in (QUOTA, "namespaces/blue-b/appliedquotas"):
            table = (await api.request("GET", path, headers=TABLE)).body
            column = [column["name"] for column in table["columnDefinitions"]].index("Enforced")
            if table["rows"][0]["cells"][column] != status:
                return False
        return True

    await until(lambda: both_show("False"))
    assert mentions((await applied(api))["message"], "fast-disk", "storage.premium")
    await api.have(other := a_profile(name="other", volumes={"ssd": "fast-disk"}))
    await until(lambda: both_show("True"))
    await api.delete_object(other)
    await until(lambda: both_show("False"))

    for old, new, status in (("disk.fast-disk", "storage.tape", "Unknown"), ("storage.tape", "cpu", "True")):
        await api.patch("Quota", "garden-trial", "quota", {"spec": {"metrics": {old: None, new: "1"}}})
        await until(partial(both_show, status))


@pytest.mark.parametrize("scope", ["secret", "project", "shared"])
async def test_a_budget_for_a_known_class_does_not_excuse_a_limit_on_the_class_basic(api: Api, scope: str) -> None:
    selects = BLUE if scope == "shared" else None
    known = {"storage.standard": "1Ti", "disk.premium": "1Ti"}
    quota = a_quota(scope=scope, metrics={"storage.basic": "1Ti"}, selects=selects)
    quota["spec"]["budget"] = {"metrics": known}
    await api.have(a_profile(), quota, a_binding(namespace="blue-b", quotas=[] if selects else ["quota"]))

    async def shows(status: str) -> bool:
        table = (await api.request("GET", QUOTA, headers=TABLE)).body
        column = [column["name"] for column in table["columnDefinitions"]].index("Enforced")
        return bool(table["rows"][0]["cells"][column] == status)

    await until(partial(shows, "Unknown"))
    for limits, status in ((known, "True"), ({"disk.premium": None}, "Unknown")):
        await api.patch("Quota", "garden-trial", "quota", {"spec": {"metrics": limits}})
        await until(partial(shows, status))


async def test_cost_needs_a_price_for_something_that_pods_are_charged(api: Api, clock: SetClock) -> None:
    await api.have(a_meter(), a_quota(scope="shared", metrics={"cost": "2"}, selects=BLUE))
    await report(api, clock, "True")
    assert mentions(await becomes(api, "False", "NothingCharges"), "prices", "Meter pods")
    await edit_meter(api, prices=[{"metric": "requests.cpu", "perHour": "1"}])
    await becomes(api, "True", "Metered")
    await edit_meter(api, prices=[{"metric": "cpu", "perHour": "1"}])
    await becomes(api, "False", "NothingCharges")


async def test_only_an_update_that_changes_what_is_limited_is_warned(api: Api) -> None:
    await api.have(for_pods())

    raised = await api.patch("Quota", "garden-trial", "quota", {"spec": {"metrics": {"requests.cpu": "64"}}})
    added = await api.patch("Quota", "garden-trial", "quota", {"spec": {"metrics": {"pods": "5"}}})

    assert not raised.warnings
    assert mentions(str(added.warnings), "not enforced", "pods, requests.cpu")


def limiting(field: str, *metrics: str) -> Object:
    """Returns the part of a spec that gives the metrics a limit or a budget, depending on `field`."""
    amounts = {"metrics": dict.fromkeys(metrics, "4000000")}
    return amounts if field == "spec.metrics" else {"budget": amounts}


@pytest.mark.parametrize("field", ["spec.metrics", "spec.budget.metrics"])
@pytest.mark.parametrize(
    ("metric", "instead"),
    [
        ("requests.cpu", "cpu"),
        ("limits.memory", "memory"),
        ("requests.nvidia.com/gpu", "gpu"),
        ("amd.com/gpu", "gpu"),
        ("count/shoots.garden.sapcloud.io", "shoots"),
    ],
)
async def test_a_limit_that_counts_no_shoot_says_what_to_write(api: Api, field: str, metric: str, instead: str) -> None:
    await api.have(a_profile(), a_quota(metrics={"machines": "9"}))
    quota = a_quota(name="new", metrics={"machines": "9"})
    quota["spec"] |= limiting(field, metric)

    created = await api.create(quota)
    updated = await api.patch("Quota", "garden-trial", "quota", {"spec": limiting(field, metric)})
    unrelated = await api.patch("Quota", "garden-trial", "quota", {"spec": {"metrics": {"machines": "10"}}})

    for answer in (created, updated):
        [warning] = (text for text in answer.warnings if mentions(text, f"use {instead}"))
        assert mentions(warning, field, metric)
    assert unrelated.status == 200
    assert not mentions(str(unrelated.warnings), f"use {instead}")


async def test_an_accounts_quota_gets_that_advice_before_any_cloud_profile_exists(api: Api) -> None:
    created = await api.create(a_quota(scope="secret", metrics={"requests.cpu": "4"}))

    assert mentions(str(created.warnings), "requests.cpu", "Shoots", "use cpu")


@pytest.mark.parametrize(
    ("quota", "has_profile"),
    [
        (a_quota(scope="project", metrics={"requests.cpu": "4"}), False),
        (a_quota(metrics={"requests.cpu": "4", "cpus": "8"}), True),
        (a_quota(metrics={"requests.storage": "1Ti", "pods": "9", "nodes.cpu": "8"}), True),
        (for_pods(), True),
    ],
)
async def test_a_limit_that_is_meant_for_pods_gets_no_advice_about_shoots(
    api: Api, quota: Object, *, has_profile: bool
) -> None:
    await api.have(*([a_profile()] if has_profile else []))

    created = await api.create(quota)

    assert created.status == 201
    assert not mentions(str(created.warnings), "Shoots")


@pytest.mark.parametrize("selects", [None, BLUE])
@pytest.mark.parametrize(
    ("metric", "advice"),
    [
        ("count/shoots.garden.sapcloud.io", "use shoots"),
        ("count/shoots", "use shoots"),
        ("count/quotaclaims.garden.sapcloud.io", "use quotaclaims"),
        ("count/quotarequests.garden.sapcloud.io", "ResourceQuota"),
    ],
)
async def test_a_count_of_our_own_kinds_is_not_told_to_get_a_meter_or_a_selector(
    api: Api, selects: dict[str, str] | None, metric: str, advice: str
) -> None:
    await api.have(a_meter())

    created = await api.create(a_quota(scope="project", metrics={metric: "2"}, selects=selects))

    [warning] = created.warnings
    assert mentions(warning, metric, advice)
    assert not mentions(warning, "Meter")


async def test_no_client_can_set_the_condition(api: Api) -> None:
    await api.have(for_pods())
    forged = (enforced_condition((await api.request("GET", QUOTA)).body) or {}) | {"status": "True"}

    patch = {"status": {"conditions": [forged]}}
    answer = await api.request("PATCH", f"{QUOTA}/status", patch, headers=MERGE)

    assert (enforced_condition(answer.body) or {})["status"] == "False"


async def test_a_limit_that_older_siblings_have_displaced_is_not_enforced(api: Api, clock: SetClock) -> None:
    parent = a_quota(name="company", namespace="platform", scope="shared", selects={})
    invented = [f"requests.x.io/{number}" for number in range(MAX_ADDED_NAMES)]

    def child(name: str, metrics: list[str], selects: dict[str, str]) -> Object:
        limits = dict.fromkeys(metrics, "1")
        return a_quota(name=name, scope="shared", metrics=limits, selects=selects, parent="platform/company")

    async def reason_is(expected: str) -> bool:
        condition = enforced_condition((await api.request("GET", QUOTA)).body) or {}
        return bool(condition.get("reason") == expected)

    await api.have(a_meter(), parent, child("older", invented, {"team": "red"}))
    await report(api, clock, "True")
    await api.have(child("quota", ["requests.x.io/fpga"], BLUE))
    await until(lambda: reason_is("TooManyMetrics"))

    await api.patch("Quota", "platform", "company", {"spec": {"metrics": {"requests.x.io/fpga": "9"}}})
    await until(lambda: reason_is("Metered"))


async def test_a_weakened_member_affects_a_quota_once_it_has_a_claim_under_it(api: Api, clock: SetClock) -> None:
    def of_west(namespace: str) -> Object:
        return a_claim(namespace=namespace, binding=None, objectRef={"cluster": "west", "resource": "pods"})

    await api.have(for_pods(), a_meter(), a_metered_cluster("west", action="Warn"), of_west("red"))
    for cluster in ("east", "west"):
        await report(api, clock, "True", name=cluster)
    await becomes(api, "True", "Metered")
    assert mentions((await applied(api))["message"], "west")

    await api.have(of_west("blue-a"))
    assert mentions(await becomes(api, "False", "OnlyWarns"), "kubectl patch meteredcluster west")
