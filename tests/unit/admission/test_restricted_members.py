"""A member's status only changes `Enforced` for the quotas that the member may charge."""

from datetime import UTC, datetime

import pytest

from admission.enforcement.condition import judge
from admission.enforcement.metering import Metering, MeterState
from admission.enforcement.verdict import Verdict
from apis.garden.v1beta1.metering.member_namespaces import MAX_LISTED
from apis.garden.v1beta1.metering.meter import FAILURE_POLICY_LABEL, IGNORE
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.fakes.meter_states import HUB_UID, a_member, state_in
from tests.helpers.objects.builders import a_core, a_metered_cluster, a_quota, an_entry

GPU = "requests.nvidia.com/gpu"
QUOTA = {"namespace": "platform", "name": "sales"}


def state_with(status: Object, namespaces: str) -> MeterState:
    return state_in(a_metered_cluster("east", an_entry()), a_member(namespaces, **status))


def judged(status: Object, namespaces: str, *with_claims: str) -> Verdict:
    """Judges a quota that selects `shop`, while a member that may charge `namespaces` reports `status`."""
    meters = {"pods": state_with(status, namespaces)}
    now = datetime(2026, 1, 2, tzinfo=UTC)
    metering = Metering(meters, has_profiles=False, now=now, clusters_under=lambda *_: set(with_claims))
    quota = a_quota(name="sales", namespace="platform", scope="shared", metrics={GPU: "1"}, selects={})
    return judge(quota, {"shop": a_core("Namespace", "shop")}, metering)


def finding(reason: str, namespace: str, **fields: object) -> Object:
    return {"namespaces": [{"name": namespace, "chargedTo": namespace, "reason": reason, **fields}]}


@pytest.mark.parametrize(
    ("status", "reason"),
    [
        ({"meters": [an_entry(excludedNamespaces=["shop"])]}, "NamespacesNotMetered"),
        ({"meters": [an_entry("NotCharged", uncountedNamespaces=[{"name": "shop"}])]}, "ObjectsNotCounted"),
        ({"meters": [an_entry(deviceClassMetrics=[GPU])]}, "NoMeter"),
        (finding("LabelsDiffer", "shop", quotaRef=QUOTA), "LabelsDiffer"),
        (finding("LabelsDiffer", "maps", quotaRef=QUOTA), "LabelsDiffer"),
        (finding("NotMetered", "shop"), "NamespacesNotMetered"),
        (finding("NotMetered", "maps", quotaRef=QUOTA), "NamespacesNotMetered"),
        (finding("FailsOpen", "shop"), "FailsOpen"),
    ],
)
def test_a_report_only_counts_where_the_member_may_charge(status: Object, reason: str) -> None:
    assert judged(status, "maps")[:2] == ("True", "Metered")
    assert judged(status, "maps,shop").reason == reason
    assert judged(status, "*").reason == reason


def test_a_label_that_differs_in_its_own_namespace_always_shows() -> None:
    status = finding("LabelsDiffer", "maps", quotaRef=QUOTA)

    assert "west" in judged(status, "maps").message
    assert judged(status, "maps", "west").status == "False"


@pytest.mark.parametrize(
    ("count", "reason", "enforced"),
    [(MAX_LISTED, "NotMetered", "Unknown"), (MAX_LISTED - 1, "NotMetered", "True"), (MAX_LISTED, "FailsOpen", "True")],
)
def test_a_full_list_of_mistakes_may_leave_out_the_quotas_namespace(count: int, reason: str, enforced: str) -> None:
    listed = [{"name": f"maps-{number}", "chargedTo": "maps", "reason": reason} for number in range(count)]

    assert judged({"namespaces": listed}, "*").status == enforced
    assert judged({"namespaces": listed}, "maps").status == "True"


def test_it_cannot_choose_the_labels_of_an_uncounted_namespace() -> None:
    status = {"meters": [an_entry("NotCharged", uncountedNamespaces=[{"name": "maps", "labels": {"team": "shop"}}])]}

    assert "team" not in state_with(status, "maps").uncounted["maps"]


@pytest.mark.parametrize("namespaces", ["maps", "*"])
def test_a_member_that_reports_the_hubs_uid_stays_a_member(namespaces: str) -> None:
    assert judged({"clusterUID": HUB_UID, "meters": [an_entry("EmergencySwitch")]}, namespaces).status == "True"


@pytest.mark.parametrize(("has_meter", "reason"), [(True, "FailsOpen"), (False, "Metered")])
def test_the_hubs_label_only_promises_to_fail_open_on_the_hub(has_meter: bool, reason: str) -> None:
    hub = a_metered_cluster("central") | {
        "status": {"clusterUID": HUB_UID, "meters": [an_entry()] if has_meter else []}
    }
    meter = state_in(hub, a_member("*", **finding("FailsOpenOnlyOnHub", "shop")))
    metering = Metering({"pods": meter}, has_profiles=False, now=datetime(2026, 1, 2, tzinfo=UTC))
    shop = a_core("Namespace", "shop")
    shop["metadata"]["labels"] = {FAILURE_POLICY_LABEL: IGNORE}

    verdict = judge(a_quota(scope="shared", metrics={GPU: "1"}, selects={}), {"shop": shop}, metering)

    assert verdict[:2] == ("True", reason)
    assert mentions(verdict.message, "west", "does not fail open")
    assert mentions(verdict.message, "central", "admitted") == has_meter
