"""QuotaRequests against a real server: the decision and the new limit are one revision."""

import asyncio
from datetime import timedelta
from pathlib import Path

import pytest

from admission.quota.write_rules.quota_change import REFRESHED_USAGES
from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.facts import mentions
from tests.helpers.fakes.clock import NOW
from tests.helpers.objects.builders import a_binding, a_claim, a_profile, a_quota, a_request, a_shoot, a_worker
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import until

NAMESPACE = "garden-dev"
USAGE = "garden-trial.share"
END = NOW + timedelta(seconds=2)


def shoot(name: str, machines: int) -> Object:
    return a_shoot(name=name, workers=[a_worker(maximum=machines)])


async def decide(api: Api, name: str, **decision: object) -> Answer:
    path = f"namespaces/{NAMESPACE}/quotarequests/{name}/approval"
    return await api.request("PATCH", path, decision)


async def hard(api: Api) -> Object:
    usage = await api.get("QuotaUsage", NAMESPACE, USAGE)
    return usage.body["status"]["hard"] if usage.status == 200 else {}


async def prepare(api: Api, cpus: int = 4) -> None:
    share = a_quota(name="share", scope="project", metrics={"cpu": str(cpus), "gpu": "0"}, days=7)
    await api.have(a_profile(), share, a_binding(quotas=["share"]))


async def test_a_grant_raises_the_limit_until_it_is_taken_back(api: Api) -> None:
    await prepare(api)
    await api.have(a_request(name="more", quota="share", metrics={"cpu": "4"}, days=3))
    assert (await api.create(shoot("large", 4))).status == 403

    granted = await decide(api, "more", decision="Grant", message="for the fair")

    assert granted.status == 200, granted
    status = granted.body["status"]
    assert (status["phase"], status["decidedBy"]) == ("Granted", "admin")
    usage = (await api.get("QuotaUsage", NAMESPACE, USAGE)).body
    assert usage["status"]["hard"] == {"cpu": "8", "gpu": "0"}
    revisions = {int(o["metadata"]["resourceVersion"]) // 1000 for o in (usage, granted.body)}
    assert len(revisions) == 1
    applied = (await api.get("AppliedQuota", NAMESPACE, USAGE)).body["status"]
    assert (applied["hard"]["cpu"], applied["clusterLifetimeDays"]) == ("8", 10)

    made = await api.create(shoot("large", 4))
    assert made.status == 201
    metadata = made.body["metadata"]
    life = parse_rfc3339(metadata["annotations"][EXPIRATION]) - parse_rfc3339(metadata["creationTimestamp"])
    assert life == timedelta(days=10)

    denied = await decide(api, "more", decision="Deny")

    assert denied.body["status"]["phase"] == "Denied"
    assert await hard(api) == {"cpu": "4", "gpu": "0"}
    assert (await api.get("Shoot", NAMESPACE, "large")).status == 200
    assert (await api.create(shoot("small", 1))).status == 403


async def test_nobody_can_forge_who_has_asked(api: Api) -> None:
    await prepare(api)
    forged = {"status": {"requestedBy": "the-boss", "conditions": []}}

    answers = [
        await api.create(a_request(name="more", quota="share", metrics={"cpu": "4"}) | forged),
        await api.patch("QuotaRequest", NAMESPACE, "more", forged),
        await decide(api, "more", decision="Deny"),
    ]

    assert [answer.status for answer in answers] == [201, 200, 200], answers
    assert (await api.patch("QuotaRequest", NAMESPACE, "more/status", forged)).status == 405
    statuses = [answer.body["status"] for answer in answers]
    assert [status["requestedBy"] for status in statuses] == ["admin"] * 3
    granted = [status["conditions"][0]["status"] for status in statuses]
    assert granted == ["Unknown", "Unknown", "False"]


async def test_a_deleted_request_takes_its_grant_with_it(api: Api) -> None:
    await prepare(api)
    await api.have(a_request(name="more", quota="share", metrics={"gpu": "2"}))
    await decide(api, "more", decision="Grant")
    assert (await hard(api))["gpu"] == "2"

    assert (await api.delete("QuotaRequest", NAMESPACE, "more")).status == 200

    assert await hard(api) == {}


@pytest.mark.usefixtures("verified")
async def test_a_finalizer_does_not_keep_the_grant_of_a_deleted_request(api: Api) -> None:
    """Otherwise a namespace could keep a grant that an administrator revokes by deleting the request."""
    await prepare(api)
    request = a_request(name="more", quota="share", metrics={"gpu": "2"})
    request["metadata"]["finalizers"] = ["example.org/hold"]
    await api.have(request)
    await decide(api, "more", decision="Grant")

    assert (await api.delete("QuotaRequest", NAMESPACE, "more")).status == 200

    assert await hard(api) == {}
    again = await decide(api, "more", decision="Grant")
    assert again.status == 422
    assert again.causes == [("decision", "FieldValueForbidden")]
    assert mentions(again.message, "deleted")
    assert (await decide(api, "more", decision="Deny")).status == 200
    released = await api.patch("QuotaRequest", NAMESPACE, "more", {"metadata": {"finalizers": []}})
    assert released.status == 200


async def test_a_decision_with_a_field_twice_is_refused(api: Api, server: ServerProcess) -> None:
    await prepare(api)
    await api.have(a_request(quota="share", metrics={"gpu": "4"}))

    answer = server.request(
        "PUT",
        f"namespaces/{NAMESPACE}/quotarequests/request/approval",
        data=b'{"decision": "Deny", "decision": "Grant"}',
        headers={"Content-Type": "application/json"},
    )

    assert (answer.status_code, await hard(api)) == (400, {})
    assert mentions(answer.json()["message"], '"decision"', "once")


@pytest.mark.parametrize("term", ["metrics", "budget", "additionalLifetimeDays", "expirationTime"])
async def test_an_empty_term_does_not_grant_everything(api: Api, term: str) -> None:
    await prepare(api)
    await api.have(a_request(quota="share", metrics={"gpu": "1"}))

    null = await decide(api, "request", decision="Grant", **{term: None})
    quoted = await decide(api, "request", decision="Grant", **{term: ""})

    assert (null.status, quoted.status, await hard(api)) == (400, 422, {})
    assert mentions(null.message, term, "omit")


async def test_what_cannot_be_granted_is_said(api: Api) -> None:
    await prepare(api)
    await api.have(a_quota(name="total"))

    foreign = await api.create(a_request(quota="total", metrics={"cpu": "1"}))
    assert foreign.status == 422
    assert foreign.causes == [("spec.quotaRef", "FieldValueNotFound")]
    assert mentions(foreign.message, "garden-trial/share")

    unlimited = await api.create(a_request(quota="share", metrics={"memory": "1Gi"}))
    assert unlimited.status == 422
    assert unlimited.causes == [("spec.metrics[memory]", "FieldValueForbidden")]
    assert mentions(unlimited.message, "garden-trial/share")

    await api.have(a_request(quota="share", metrics={"gpu": "1"}))
    await api.patch("Quota", "garden-trial", "share", {"spec": {"metrics": {"gpu": None}}})
    unlimited = await decide(api, "request", decision="Grant")
    assert unlimited.status == 403
    assert unlimited.causes == [("spec.metrics[gpu]", "FieldValueForbidden")]

    for wrong, code in (({}, 422), ({"decision": "Perhaps"}, 422), ({"decison": "Grant"}, 400)):
        assert (await decide(api, "request", **wrong)).status == code
    assert (await decide(api, "none", decision="Grant")).status == 404


async def test_a_decision_can_name_the_request_that_was_read(api: Api) -> None:
    await prepare(api)
    modest = a_request(name="more", quota="share", metrics={"gpu": "1"})
    read = (await api.create(modest)).body["metadata"]
    await api.delete("QuotaRequest", NAMESPACE, "more")
    await api.have(a_request(name="more", quota="share", metrics={"gpu": "1000"}))

    for field in ("uid", "resourceVersion"):
        refused = await decide(api, "more", decision="Grant", metadata={field: read[field]})
        assert refused.status == 409, refused
    assert await hard(api) == {}

    now = (await api.get("QuotaRequest", NAMESPACE, "more")).body["metadata"]
    named = {field: now[field] for field in ("uid", "resourceVersion")}
    assert (await decide(api, "more", decision="Grant", metadata=named)).status == 200


async def test_a_client_cannot_grant_itself_anything(api: Api) -> None:
    await prepare(api)
    request = a_request(quota="share", metrics={"gpu": "2"})
    own = {"phase": "Granted", "granted": {"metrics": {"gpu": "2"}}}
    made = await api.create(request | {"status": own})
    assert made.body["status"]["phase"] == "Pending"

    path = f"namespaces/{NAMESPACE}/quotarequests/request"
    for where in (path, f"{path}/status"):
        merge = {"Content-Type": "application/merge-patch+json"}
        await api.request("PATCH", where, {"status": own}, headers=merge)
        assert (await api.request("GET", path)).body["status"] == made.body["status"]
    assert await hard(api) == {}


@pytest.mark.slow
async def test_a_grant_ends_at_its_time_and_evicts_nothing(tmp_path: Path, own_etcd_url: str) -> None:
    clock = SetClock(tmp_path / "now", NOW)
    with clock.server(tmp_path / "data", own_etcd_url) as server:
        async with server.client() as session:
            api = Api(session)
            await prepare(api)
            await api.have(a_request(name="soon", quota="share", metrics={"cpu": "4"}))
            assert (await decide(api, "soon", decision="Grant")).status == 200
            await api.have(shoot("large", 4))
            assert (await decide(api, "soon", decision="Grant", expirationTime=format_rfc3339(END))).status == 200

            async def has_ended() -> bool:
                return bool((await hard(api))["cpu"] == "4")

            assert not await has_ended()
            clock.set(END)
            await until(has_ended)

            request = (await api.get("QuotaRequest", NAMESPACE, "soon")).body
            assert request["status"]["phase"] == "Expired"
            assert (await api.get("Shoot", NAMESPACE, "large")).status == 200


@pytest.mark.slow
async def test_decisions_expiries_and_creates_at_once_end_exact(tmp_path: Path, own_etcd_url: str) -> None:
    """Two replicas; every revision is verified, grants and limits included."""
    clock = SetClock(tmp_path / "now", NOW)
    with clock.server(tmp_path / "one", own_etcd_url) as one, clock.server(tmp_path / "two", own_etcd_url) as two:
        async with one.client() as first, two.client() as second:
            apis = [Api(first), Api(second)]
            await prepare(apis[0], cpus=10)
            for number in range(10):
                until = format_rfc3339(END) if number % 2 else None
                request = a_request(name=f"r{number}", quota="share", metrics={"cpu": "2"}, until=until)
                await apis[0].have(request)

            async def write(number: int) -> int:
                api = apis[number % 2]
                if number % 3:
                    return (await api.create(shoot(f"s{number}", 1))).status
                decision = "Deny" if number % 4 == 0 else "Grant"
                return (await decide(api, f"r{number % 10}", decision=decision)).status

            statuses = []
            for answered in asyncio.as_completed([asyncio.ensure_future(write(number)) for number in range(90)]):
                statuses.append(await answered)
                if len(statuses) == 45:
                    clock.set(END)

            assert set(statuses) <= {200, 201, 403, 422}
            assert statuses.count(201) >= 5
            async with asyncio.timeout(60):
                while any(  # noqa: ASYNC110 -- another process
                    request["status"]["phase"] == "Granted" and "expirationTime" in request["status"]["granted"]
                    for request in (await apis[0].request("GET", "quotarequests")).body["items"]
                ):
                    await asyncio.sleep(0.2)
    assert_exact(own_etcd_url)


@pytest.mark.usefixtures("verified")
async def test_all_of_many_namespaces_show_a_lowered_limit_without_a_resync(api: Api) -> None:
    await prepare(api)
    namespaces = [f"team-{number}" for number in range(REFRESHED_USAGES + 10)]
    await asyncio.gather(
        *(
            api.have(a_binding(namespace=namespace, quotas=["share"]), a_shoot(namespace=namespace))
            for namespace in namespaces
        )
    )

    await api.patch("Quota", "garden-trial", "share", {"spec": {"metrics": {"cpu": "3"}}})

    async def all_show_it() -> bool:
        limits = [usage["status"]["hard"]["cpu"] for usage in await api.items("QuotaUsage")]
        return limits == ["3"] * len(namespaces)

    await until(all_show_it)


async def test_amounts_come_back_as_they_were_written(api: Api) -> None:
    metrics = {"cost": "12.50", "memory": "1024Gi", "cpu": "2000"}
    await api.have(a_quota(scope="shared", metrics=metrics, selects={}))
    claim = await api.create(a_claim(metrics=metrics, binding=None))
    request = await api.create(a_request(metrics=metrics))
    quota = await api.get("Quota", "garden-trial", "quota")

    assert [answer.body["spec"]["metrics"] for answer in (quota, claim, request)] == [metrics] * 3
    assert quota.body["status"]["hard"] == metrics
    assert claim.body["status"]["charged"] == {"cost": "12500m", "memory": "1Ti", "cpu": "2k"}
