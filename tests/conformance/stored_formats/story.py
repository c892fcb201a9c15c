"""The API requests that fill a sample store.

A sample should contain every kind of record, with all of its optional fields. Extend the story whenever you add
one.
"""

import asyncio
from datetime import UTC, datetime, timedelta

from apis.garden.v1beta1.metering.claim_increase import FOR_SERVICE, INCREASE, PROVISIONAL, increase_annotation
from apis.garden.v1beta1.metering.claim_owners import RESERVATIONS
from apis.garden.v1beta1.metering.silence import STOP_AFTER
from apis.garden.v1beta1.reports.refusal import MAX_WORKLOAD_ROWS
from apis.meta.types.quantity import nanos_of
from quotaapi.kube.keys import Key
from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.claims.claim_format import claim_name, reservations_annotation
from quotaapi.meter.claims.rule import AdmittedRequest, Version
from tests.helpers.clients.api import Api, Object
from tests.helpers.etcd.inspection import current_revision
from tests.helpers.etcd.samples import NOW
from tests.helpers.meter.cluster_reports import report_entries
from tests.helpers.objects import builders
from tests.helpers.server.set_clock import SetClock
from tests.helpers.server.timed_installation import TimedInstallation

GPU = "requests.nvidia.com/gpu"
NAMESPACES: dict[str, dict[str, str]] = {
    "platform": {},
    "vision": {"team": "vision", "department": "research"},
    "speech": {"team": "speech", "department": "research"},
    "moved": {"team": "speech"},
    "garden-dev": {"cost-center": "42"},
    "ahead": {},
    "crowded": {},
}
"""The namespaces at the end of the story, with their labels."""

_MAX_CLAIMS = 4
FLAGS = (f"--max-claims-per-namespace={_MAX_CLAIMS}",)

START = datetime(2025, 12, 15, tzinfo=UTC)
_EARLIER_RUNS = (START, datetime(2026, 5, 15, tzinfo=UTC), datetime(2026, 10, 15, tzinfo=UTC))
"""Spending on these days makes the sums of all budget periods differ, so that mixing up two of them shows."""

_QUIET_SECONDS = 5
"""This is longer than the pauses of all background tasks that the story relies on."""


def _quota(name: str, scope: str, period: str, **fields: object) -> Object:
    quota = builders.a_quota(name=name, scope=scope, metrics={GPU: "8", "cpu": "50"})
    quota["spec"] |= {"budget": {"period": period, "metrics": {"cost": "9000"}}, **fields}
    return quota


def _gpu_claim(namespace: str, gpus: int, name: str = "train") -> Object:
    amounts = {GPU: str(gpus), "cost": str(2 * gpus)}
    return builders.a_claim(name, amounts, namespace=namespace, binding=None)


async def _have_quotas(api: Api) -> None:
    research = {"matchLabels": {"department": "research"}}
    vision = {"matchLabels": {"team": "vision"}}
    department = _quota("research", "shared", "Quarter", namespaceSelector=research)
    department["metadata"]["namespace"] = "platform"
    parent = {"namespace": "platform", "name": "research"}
    child = _quota("vision", "shared", "Year", namespaceSelector=vision, parentRef=parent)
    child["metadata"]["annotations"] = {"note": "This is large enough to have a base. " * 30}
    child["spec"] |= {"contact": "research@example.com", "notify": "vision@example.com"}
    once = _quota("once", "shared", "Once", namespaceSelector=vision)
    once["spec"]["budget"] |= {"metrics": {GPU: "5000"}, "whenSpent": "Evict", "gracePeriod": "2h"}
    per_namespace = _quota("per-namespace", "project", "Week", namespaceSelector=research)
    per_namespace["spec"] |= {"action": "Warn", "metrics": {GPU: "3"}}
    prices = [{"metric": GPU, "perHour": "3", "cluster": "west"}, {"metric": GPU, "perHour": "2"}]
    await api.have(
        builders.a_meter("pods", action="Deny", labels=["app"], prices=prices),
        department,
        child,
        _quota("daily", "shared", "Day", namespaceSelector=vision),
        _quota("deleted", "shared", "Month", namespaceSelector=vision),
        once,
        per_namespace,
    )


async def _have_shoots(api: Api) -> None:
    limit = {"type": "Shoot", "max": {"cpu": "100"}}
    trial = _quota("trial", "project", "Once", clusterLifetimeDays=30)
    # The trial's Shoot spends this during the last day of the story.
    trial["spec"]["budget"] |= {"metrics": {"cpu": "180"}, "whenSpent": "Expire"}
    unpriced = [builders.a_worker(volume="io1")]
    await api.have(
        builders.a_priced_profile(small="0.5", gp2="0.001"),
        _quota("account", "secret", "Month", clusterLifetimeDays=60),
        trial,
        builders.a_binding(quotas=["account"]),
        builders.a_binding(kind="SecretBinding", name="plain", quotas=["trial"]),
        builders.a_binding(kind="PrivateSecretBinding", name="own"),
        builders.an_object("ShootLimitRange", name="sizes", namespace="garden-dev", spec={"limits": [limit]}),
        builders.a_shoot(machines=2),
        builders.a_shoot("trial", binding="plain", binding_kind="SecretBinding", workers=unpriced),
    )


async def _have_member(api: Api) -> None:
    """Creates the member `west`, which may only charge two namespaces, and a claim of it."""
    west = builders.a_metered_cluster("west", action="Warn", namespaces=["speech", "vision"])
    ref = {"cluster": "west", "member": True, "namespace": "vision-west"}
    await api.have(west, builders.a_claim("remote", {"cpu": "1"}, namespace="vision", binding=None, objectRef=ref))
    status = {"clusterUID": "uid-of-west", "version": "0.1.0", "allocatable": {"cpu": "64"}}
    merge = {"Content-Type": "application/merge-patch+json"}
    answer = await api.request("PATCH", "meteredclusters/west/status", {"status": status}, headers=merge)
    assert answer.status == 200, answer


async def _have_pod_in_member(api: Api) -> None:
    """Creates the claim of a running pod in `west`, which stops spending when that cluster falls silent."""
    name = claim_name("west", ApiResource("", "v1", "pods"), Key("vision-west", "night"))
    ref = {"cluster": "west", "member": True, "resource": "pods", "namespace": "vision-west", "name": "night"}
    amounts = {"requests.cpu": "1", "cost": "60m"}
    claim = builders.a_claim(name, amounts, namespace="vision", binding=None, objectRef=ref)
    claim["metadata"]["finalizers"] = builders.a_metered_claim()["metadata"]["finalizers"]
    await api.have(claim)
    status = {"observed": amounts, "running": amounts}
    assert (await api.patch("QuotaClaim", "vision", f"{name}/status", {"status": status})).status == 200


async def _send_heartbeats(api: Api, *clusters: str, **fields: object) -> None:
    """Sends heartbeats for clusters with the reason `NotWatching`, which the leader never replaces."""
    for cluster in clusters:
        await report_entries(api, cluster, builders.an_entry("NotWatching", since=f"{START:%FT%TZ}"))
        answer = await api.request("PUT", f"meteredclusters/{cluster}/heartbeat", {"meters": ["pods"], **fields})
        assert answer.status == 200, answer


async def _have_corrections(api: Api) -> None:
    await api.have(builders.a_correction("credit", "vision", "2026-11-30", {"cost": "-10"}))
    await api.have(builders.a_correction("shares", "moved", "2026-11", {"cost": "-12"}))
    await api.have(builders.a_correction("month", "garden-dev", "2026-11", {"cpu": "-1"}))
    await api.have(builders.an_object("Correction", name="undo", spec={"undoes": "month", "reason": "A typo."}))


async def _have_metered_claims(api: Api) -> None:
    """Creates the claims of a running pod, and of a pod that has only reserved its quota."""
    shoot = (await api.get("Shoot", "garden-dev", "shoot")).body
    await api.have(builders.a_metered_cluster("shoot", shootRef={"namespace": "garden-dev", "name": "shoot"}))
    amounts = {"requests.cpu": "500m", "cost": "20m"}
    names = {}
    for pod in ("running", "reserved"):
        names[pod] = claim_name("shoot", ApiResource("", "v1", "pods"), Key("shop", pod))
        claim = builders.a_metered_claim(names[pod], shoot=shoot)
        claim["spec"]["metrics"] = amounts
        claim["spec"]["objectRef"] |= {"cluster": "shoot", "namespace": "shop", "name": pod, "uid": pod}
        claim["spec"]["objectRef"] |= {"workload": "Deployment/web", "labels": {"app": "web"}}
        if pod == "reserved":
            request = AdmittedRequest("5f0c", Version(pod, "4711"), {"requests.cpu": nanos_of("500m")})
            claim["metadata"]["annotations"] = {
                RESERVATIONS: reservations_annotation((request,)),
                INCREASE: increase_annotation("5f0c", amounts),
                FOR_SERVICE: "5f0c",
                PROVISIONAL: "5f0c",
            }
        await api.have(claim)
    status = {
        "observed": amounts,
        "running": amounts | {"cost": "30m"},
        "lineItems": [
            {"metric": "requests.cpu", "quantity": "500m", "perHour": "4m", "per": "100m", "nodeLabels": {"spot": "no"}}
        ],
        "node": {"podUID": "running", "labels": [{"key": "spot", "value": "no"}, {"key": "gpu"}]},
        "eviction": {
            "quotaRef": {"namespace": "garden-trial", "name": "once"},
            "metric": GPU,
            "scheduledTime": "2026-12-03T00:00:00Z",
        },
    }
    path = f"{names['running']}/status"
    assert (await api.patch("QuotaClaim", "garden-dev", path, {"status": status})).status == 200


async def _have_requests(api: Api) -> None:
    until = "2027-01-31T00:00:00Z"
    more = {GPU: "2"}
    decisions = {
        "Grant": [
            builders.a_request(namespace="vision", quota="vision", metrics=more, until=until),
            builders.a_request(name="budget", namespace="vision", quota="per-namespace", budget={"cost": "100"}),
            builders.a_request(name="days", quota="trial", days=5),
        ],
        "Deny": [builders.a_request(name="denied", namespace="vision", quota="once", metrics=more)],
    }
    await api.have(builders.a_request(name="open", namespace="vision", quota="daily", metrics=more))
    for decision, requests in decisions.items():
        await api.have(*requests)
        for request in requests:
            path = "namespaces/{namespace}/quotarequests/{name}/approval"
            body = {"decision": decision, "message": "As discussed."}
            answer = await api.request("PATCH", path.format(**request["metadata"]), body)
            assert answer.status == 200, answer


async def _have_refusals(api: Api) -> None:
    assert (await api.create(_gpu_claim("vision", 99, "too-large"))).status == 403
    for number in range(MAX_WORKLOAD_ROWS + 1):
        assert (await api.create(_gpu_claim("speech", 99, f"job-{number}"))).status == 403
    for number in range(_MAX_CLAIMS + 1):
        answer = await api.create(_gpu_claim("crowded", 1, f"job-{number}"))
        assert answer.status == (201 if number < _MAX_CLAIMS else 403), answer


async def _wait_for_controllers(etcd_url: str) -> None:
    """Waits until nothing has been written for a while. The story doesn't run in tests, so it may be slow."""
    previous = None
    while previous != (revision := current_revision(etcd_url)):
        previous = revision
        await asyncio.sleep(_QUIET_SECONDS)


async def tell_story(installation: TimedInstallation, clock: SetClock) -> None:
    """Fills the store, from `START` until `NOW`. The second server's clock must be several days ahead."""
    api, api_ahead = installation.apis

    async def move_to(moment: datetime) -> None:
        await _wait_for_controllers(installation.etcd_url)
        clock.set(moment)

    installation.cluster.secrets.add(("garden-dev", "account"))
    installation.label("moved", NAMESPACES["speech"])
    installation.label("deleted", NAMESPACES["speech"])
    await _have_quotas(api)
    for moment in _EARLIER_RUNS:
        clock.set(moment)
        await api.have(_gpu_claim("vision", 1))
        clock.set(moment + timedelta(hours=1))
        assert (await api.delete("QuotaClaim", "vision", "train")).status == 200

    await move_to(NOW - timedelta(days=4))
    await _have_shoots(api)
    await _have_metered_claims(api)
    short_lived = ("speech", "moved", "deleted")
    await api.have(_gpu_claim("vision", 4), *(_gpu_claim(name, 1) for name in short_lived))
    await _have_requests(api)
    await _have_member(api)
    await _have_pod_in_member(api)

    # This gives November two sets of owners, so a Correction for that month is divided into shares.
    await move_to(NOW - timedelta(days=2))
    installation.label("moved", NAMESPACES["speech"] | {"cost-center": "7"})

    await move_to(NOW - timedelta(days=1))
    for namespace in short_lived:
        assert (await api.delete("QuotaClaim", namespace, "train")).status == 200
    installation.label("moved", NAMESPACES["moved"])
    installation.cluster.remove_namespace("deleted")
    assert (await api.delete("Quota", "garden-trial", "deleted")).status == 200
    await _have_corrections(api)
    await _have_refusals(api)
    await _send_heartbeats(api, "east", "west", "shoot", "retired")
    assert (await api.request("DELETE", "meteredclusters/retired")).status == 200

    # The clusters are silent for a day, so the leader stops the member's pod.
    await move_to(NOW - timedelta(days=1) + STOP_AFTER)

    await move_to(NOW - timedelta(seconds=30))
    await _send_heartbeats(api, "east", "west", "shoot")

    await move_to(NOW)
    delay = {"meter": "pods", "namespaces": [{"name": "vision", "seconds": 20}]}
    await _send_heartbeats(api, "west", meters=[], delays=[delay])
    # Completed days normally leave a ledger at once. They stay if they were completed by a clock that is ahead.
    await api.have(_gpu_claim("ahead", 1))
    await api_ahead.have(_gpu_claim("ahead", 1, "later"))
    await _wait_for_controllers(installation.etcd_url)
