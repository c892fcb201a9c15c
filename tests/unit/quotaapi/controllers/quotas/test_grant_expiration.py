"""The controller that ends QuotaRequests at their `expirationTime`."""

from datetime import UTC, datetime

from apis.garden.v1beta1.register import QUOTA_REQUEST
from apis.meta.values import Object
from quotaapi.controllers.quotas.grant_expiration import grant_expiration
from tests.helpers.in_process.controllers import context_of, reconcile_all
from tests.helpers.in_process.registry_rig import Rig
from tests.helpers.objects.builders import a_request

NOW = datetime(2026, 5, 1, 12, tzinfo=UTC)
PAST = "2026-05-01T12:00:00Z"
FUTURE = "2026-05-01T12:00:01Z"


async def requests(**statuses: Object) -> Rig:
    """The requests end in the future, unless their grants end earlier."""
    rig = Rig(QUOTA_REQUEST)
    for name, status in statuses.items():
        request = a_request(name=name, namespace="ns", until=FUTURE) | {"status": status}
        request["metadata"]["uid"] = f"uid-{name}"
        await rig.storage.put(request)
    return rig


def granted(until: str | None) -> Object:
    terms = {"metrics": {"cpu": "4"}} | ({"expirationTime": until} if until else {})
    return {"phase": "Granted", "granted": terms, "decidedBy": "sue"}


async def run_round(rig: Rig, now: datetime = NOW) -> dict[str, Object]:
    await reconcile_all(grant_expiration, context_of({"quotarequests": rig.store}, clock=lambda: now))
    return {name: obj["status"] for name, obj in rig.objects.items()}


async def test_the_end_of_the_grant_counts_and_not_that_of_the_request() -> None:
    rig = await requests(over=granted(PAST), lasts=granted(FUTURE), asked={"phase": "Pending"})

    found = await run_round(rig)

    conditions = {condition["type"]: condition["status"] for condition in found["over"].pop("conditions")}
    assert conditions == {"Granted": "False", "Stalled": "True"}
    assert found["over"] == {"phase": "Expired", "decidedBy": "sue", "endedGrant": granted(PAST)["granted"]}
    assert (found["lasts"]["phase"], found["asked"]["phase"]) == ("Granted", "Pending")


async def test_a_request_that_nobody_decided_about_ends_and_a_decided_one_stays() -> None:
    rig = await requests(asked={"phase": "Pending"}, no={"phase": "Denied"})

    found = await run_round(rig, datetime(2027, 1, 1, tzinfo=UTC))

    assert (found["asked"]["phase"], found["no"]) == ("Expired", {"phase": "Denied"})


async def test_a_deleted_request_that_a_finalizer_keeps_stops_showing_its_grant() -> None:
    rig = Rig(QUOTA_REQUEST)
    request = a_request(name="kept", namespace="ns") | {"status": granted(None)}
    request["metadata"] |= {"uid": "u", "deletionTimestamp": PAST, "finalizers": ["example.com/a"]}
    await rig.storage.put(request)

    status = (await run_round(rig))["kept"]

    conditions = {condition["type"]: condition["status"] for condition in status["conditions"]}
    assert (status["phase"], conditions["Granted"]) == ("Expired", "False")
