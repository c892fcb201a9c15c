"""The controller that deletes expired claims."""

from datetime import UTC, datetime

from apis.garden.v1beta1.register import QUOTA_CLAIM
from quotaapi.controllers.claim_expiration import ClaimExpirationController
from tests.builders import a_claim
from tests.fakes.leader_replica import directly
from tests.fakes.registry_rig import NAMESPACE, Rig

NOW = datetime(2026, 5, 1, 12, tzinfo=UTC)
PAST, FUTURE = "2026-05-01T11:59:59Z", "2026-05-01T12:00:01Z"


async def claims(annotated: str, **expirations: str | None) -> Rig:
    """Each claim also has an annotation that is named like the field."""
    rig = Rig(QUOTA_CLAIM)
    for name, time in expirations.items():
        claim = a_claim(name, namespace=NAMESPACE)
        claim["spec"] |= {} if time is None else {"expirationTime": time}
        claim["metadata"] |= {"uid": f"uid-{name}", "annotations": {"expirationTime": annotated}}
        await rig.storage.put(claim)
    return rig


async def test_only_expired_claims_are_deleted(counted) -> None:
    rig = await claims(PAST, old=PAST, east="2026-05-01T13:00:00+02:00", young=FUTURE, forever=None)

    await ClaimExpirationController(rig.store, directly, lambda: NOW).round()

    assert set(rig.objects) == {"young", "forever"}
    assert counted("quotaapi_claims_expired_total") == 2


async def test_an_annotation_does_not_hide_the_expiration() -> None:
    rig = await claims(FUTURE, old=PAST)

    await ClaimExpirationController(rig.store, directly, lambda: NOW).round()

    assert not rig.objects


async def test_a_claim_that_is_renewed_meanwhile_stays() -> None:
    rig = await claims(PAST, one=PAST)
    rig.final_admission.before_commit.append(
        lambda: rig.change_on_other_replica(
            "one", lambda obj: obj["spec"].update(expirationTime=FUTURE)
        )
    )

    await ClaimExpirationController(rig.store, directly, lambda: NOW).round()

    assert set(rig.objects) == {"one"}
