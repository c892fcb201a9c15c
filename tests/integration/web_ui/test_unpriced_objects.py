"""The overview, the pages of Meters and `doctor` warn about the objects that a Meter can't price."""

from dataclasses import replace
from typing import cast

import pytest

from apis.garden.v1beta1.metering.cluster_reports import meter_status, reports_for
from apis.garden.v1beta1.wire.meter import RawMeter
from apis.meta.unstructured import at
from apis.meta.values import Object
from quotaapi.console.web.models.attention import Rank, meter_items
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_meter, a_metered_cluster, an_entry
from tests.helpers.objects.doctor_states import PRICED, SOUND, problems, run_doctor
from tests.helpers.ui.installation import ADMIN
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration


def a_cluster(name: str, unpriced: int, reason: str = "Charged", **spec: object) -> Object:
    return a_metered_cluster(name, an_entry(reason, objects=50, unpricedObjects=unpriced, observedGeneration=1), **spec)


SHOOT = a_cluster("trial", 30, shootRef={"namespace": "garden-dev", "name": "trial"})


def a_meter_in(clusters: list[Object], action: str = "Deny") -> RawMeter:
    meter = PRICED | {"spec": PRICED["spec"] | {"action": action}}
    return cast("RawMeter", meter | {"status": meter_status(meter, reports_for(meter, clusters))})


@pytest.mark.parametrize(
    ("action", "west", "refuses"),
    [
        ("Deny", a_cluster("west", 7), True),
        ("Warn", a_cluster("west", 7), False),
        ("Observe", a_cluster("west", 7), False),
        ("Deny", a_cluster("west", 7, action="Warn"), False),
        ("Deny", a_cluster("west", 7, "Observing"), False),
    ],
)
def test_the_warning_names_the_member_and_only_mentions_refusals_under_deny(action, west, refuses: bool) -> None:
    clusters = [a_cluster("east", 0), west, SHOOT]
    meter = a_meter_in(clusters, action)
    change: Object = {"meters": [meter], "clusters": clusters}

    (finding,) = problems(change)
    (item,) = meter_items([meter], clusters)

    assert (finding.reason, item.rank) == ("UnpricedObjects", Rank.IN_DOUBT)
    assert run_doctor(replace(SOUND, **change)) == 0
    for text in (finding.problem, item.text):
        assert mentions(text, 7, "west")
        assert not mentions(text, "east")
        assert ("refuse" in text) is refuses


def test_the_warning_does_not_say_that_a_silent_meter_refuses_objects() -> None:
    clusters = [a_cluster("west", 7, "NoHeartbeat")]

    (text,) = [item.text for item in meter_items([a_meter_in(clusters)], clusters) if item.rank == Rank.IN_DOUBT]

    assert mentions(text, 7)
    assert "refuse" not in text


def test_the_warning_adds_up_two_clusters_and_mentions_refusals_if_one_enforces() -> None:
    clusters = [a_cluster("east", 2, action="Warn"), a_cluster("west", 7)]

    (item,) = meter_items([a_meter_in(clusters)], clusters)

    assert mentions(item.text, 9, "east", "west", "refuses")


def test_a_shoots_objects_cause_no_warning() -> None:
    clusters = [a_cluster("east", 0), SHOOT]
    meter = a_meter_in(clusters)

    assert problems({"meters": [meter], "clusters": clusters}) == []
    assert list(meter_items([meter], clusters)) == []


def test_a_user_who_may_not_list_the_clusters_sees_the_meters_total() -> None:
    (item,) = meter_items([a_meter_in([a_cluster("east", 2), a_cluster("west", 7)])], [])

    assert mentions(item.text, 9)


@pytest.fixture(scope="module")
def _unpriced_pods(site) -> None:
    site.have(a_meter(action="Deny"), a_metered_cluster("east"))
    site.api("PATCH", "meteredclusters/east/status", {"status": a_cluster("east", 7)["status"]}).raise_for_status()
    wait_until(lambda: at(site.api("GET", "meters/pods").json(), "status", "unpricedObjects"))


@pytest.mark.usefixtures("_unpriced_pods")
@pytest.mark.parametrize(("path", "selector"), [("/", ".items li"), ("/meters", "td"), ("/meters/pods", "dd")])
def test_a_page_warns_although_the_meter_is_ready(site, path: str, selector: str) -> None:
    Reader(site.url, ADMIN, "/meters").shows("td", "Ready")
    Reader(site.url, ADMIN, path).shows(selector, "cannot price", 7, "refuses")
