"""The controller that deletes QuotaRequests some time after their end."""

from datetime import UTC, datetime, timedelta

import pytest

from apis.garden.v1beta1.register import QUOTA_REQUEST
from apis.meta.errors import StatusError
from apis.meta.values import Object
from quotaapi.controllers.quotas.request_cleanup import request_cleanup
from tests.helpers.in_process.controllers import context_of, reconcile_all
from tests.helpers.in_process.registry_rig import NAMESPACE, Rig
from tests.helpers.objects.builders import a_request

NOW = datetime(2026, 5, 31, 12, tzinfo=UTC)
LONG_AGO = "2026-05-01T11:59:59Z"
LATELY = "2026-05-01T12:00:01Z"


async def requests(**statuses: Object) -> Rig:
    rig = Rig(QUOTA_REQUEST)
    for name, status in statuses.items():
        request = a_request(name=name, namespace=NAMESPACE) | {"status": status}
        request["metadata"] |= {"uid": f"uid-{name}", "creationTimestamp": "2026-01-01T00:00:00Z"}
        await rig.storage.put(request)
    return rig


def expired(at: str) -> Object:
    return {"phase": "Expired", "decisionTime": LONG_AGO, "conditions": [{"lastTransitionTime": at}]}


async def test_requests_are_deleted_thirty_days_after_their_end() -> None:
    rig = await requests(
        pending={"phase": "Pending"},
        granted={"phase": "Granted", "decisionTime": LONG_AGO},
        denied={"phase": "Denied", "decisionTime": LONG_AGO},
        just_denied={"phase": "Denied", "decisionTime": LATELY},
        expired=expired(LONG_AGO),
        just_expired=expired(LATELY),
    )

    again = await reconcile_all(request_cleanup, context_of({"quotarequests": rig.store}, clock=lambda: NOW))

    assert again["just_denied"] == again["just_expired"] == NOW + timedelta(seconds=1)
    assert set(rig.objects) == {"pending", "granted", "just_denied", "just_expired"}


async def test_a_request_that_is_granted_meanwhile_stays() -> None:
    rig = await requests(one={"phase": "Denied", "decisionTime": LONG_AGO})
    rig.final_admission.before_commit.append(
        lambda: rig.change_on_other_replica("one", lambda obj: obj["status"].update(phase="Granted"))
    )

    with pytest.raises(StatusError):
        await reconcile_all(request_cleanup, context_of({"quotarequests": rig.store}, clock=lambda: NOW))

    assert set(rig.objects) == {"one"}
