"""The controller that deletes expired claims."""

from datetime import UTC, datetime, timedelta

import pytest

from apis.garden.v1beta1.register import QUOTA_CLAIM
from apis.meta.errors import StatusError
from quotaapi.controllers.quotas.claim_expiration import claim_expiration
from tests.helpers.in_process.controllers import context_of, reconcile_all, start
from tests.helpers.in_process.registry_rig import NAMESPACE, Rig
from tests.helpers.objects.builders import a_claim
from tests.helpers.waiting import until

NOW = datetime(2026, 5, 1, 12, tzinfo=UTC)
PAST = "2026-05-01T11:59:59Z"
FUTURE = "2026-05-01T12:00:01Z"


async def claims(**expirations: str | None) -> Rig:
    rig = Rig(QUOTA_CLAIM)
    rig.now = NOW
    for name, time in expirations.items():
        claim = a_claim(name, namespace=NAMESPACE)
        claim["spec"] |= {} if time is None else {"expirationTime": time}
        claim["metadata"] |= {"uid": f"uid-{name}"}
        await rig.storage.put(claim)
    return rig


async def test_only_expired_claims_are_deleted(counted) -> None:
    rig = await claims(old=PAST, east="2026-05-01T13:00:00+02:00", young=FUTURE, forever=None)

    again = await reconcile_all(claim_expiration, context_of({"quotaclaims": rig.store}))

    assert again == {"old": None, "east": None, "young": NOW + timedelta(seconds=1)}
    assert set(rig.objects) == {"young", "forever"}
    assert counted("quotaapi_claims_expired_total") == 2


async def test_a_running_controller_follows_new_claims_and_a_clock_that_jumps() -> None:
    rig = await claims()
    await start(claim_expiration, context_of({"quotaclaims": rig.store}))

    for name, time in (("old", PAST), ("young", "2030-01-01T00:00:00Z")):
        await rig.create(a_claim(name, namespace=NAMESPACE, expirationTime=time))
    await until(lambda: set(rig.objects) == {"young"})
    rig.now = datetime(2030, 1, 1, tzinfo=UTC)

    await until(lambda: not rig.objects)


async def test_a_claim_that_is_renewed_meanwhile_stays() -> None:
    rig = await claims(one=PAST)
    rig.final_admission.before_commit.append(
        lambda: rig.change_on_other_replica("one", lambda obj: obj["spec"].update(expirationTime=FUTURE))
    )

    with pytest.raises(StatusError):
        await reconcile_all(claim_expiration, context_of({"quotaclaims": rig.store}))

    assert set(rig.objects) == {"one"}
