"""The life of a Shoot's entry, with real field management. tests/frontproxy/test_meter_status.py has the attacks."""

from collections.abc import AsyncIterator
from contextlib import suppress
from unittest.mock import AsyncMock

import pytest

from admission.plugins import meter_status_rights
from admission.plugins.meter_status_rights import MeterStatusRights
from apis.garden.v1beta1.meter_status import clusters_of, field_manager
from apis.meta.encoding.codec import Decoded
from apis.meta.errors import StatusError
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.controllers.context import WRITE_OPTIONS
from tests.builders import a_meter, an_object
from tests.fakes.registry_rig import USER
from tests.fakes.stored_registry import a_registry
from tests.status_errors import raises_status

TENANT = UserInfo("tenant")
READY = {
    "type": "Ready",
    "status": "True",
    "reason": "Charged",
    "message": "x" * 3000,
    "lastTransitionTime": "2026-01-01T00:00:00Z",
}


@pytest.fixture
async def meters() -> AsyncIterator[Rest]:
    rights = AsyncMock()
    rights.may.side_effect = lambda user, _verb, _group, _resource, namespace, _name: user == USER or bool(namespace)
    async with a_registry(MeterStatusRights(rights).validate) as (served, _):
        await served["meters"].create(USER, "", Decoded(a_meter()), WriteOptions())
        yield served["meters"]


async def report(
    meters: Rest, name: str, namespace: str = "garden-dev", user: UserInfo = TENANT, **fields: object
) -> None:
    entry = {
        "name": name,
        "shoot": {"namespace": namespace, "name": name, "uid": "1"},
        "conditions": [dict(READY)],
        **fields,
    }
    body = Decoded(an_object("Meter", name="pods", status={"clusters": [entry]}))
    options = WriteOptions(field_manager=field_manager(name), force=True, sent={"fieldManager": field_manager(name)})
    await meters.apply(user, "", "pods", body, options, subresource="status")


async def silence(meters: Rest) -> None:
    """Replaces the conditions of all entries, as the server does when their heartbeats stop."""

    def change(meter: Object) -> Object:
        for entry in clusters_of(meter):
            entry["conditions"] = [READY | {"status": "Unknown", "reason": "NoHeartbeat", "message": "x" * 100}]
        return meter

    await meters.patch(USER, "", "pods", change, WRITE_OPTIONS, subresource="status")


async def test_a_tenant_can_recover_from_a_silence_and_uninstall(meters: Rest) -> None:
    await report(meters, "dev")
    await silence(meters)
    await report(meters, "dev")
    removed: Object = {"status": {"clusters": []}}
    await meters.patch(TENANT, "", "pods", lambda meter: meter | removed, WRITE_OPTIONS, subresource="status")

    assert field_manager("dev").encode() not in (await meters.get("", "pods")).body


async def test_a_project_cannot_add_hundreds_of_tiny_entries(meters: Rest) -> None:
    shoot = {"namespace": "garden-dev", "name": "dev", "uid": "1"}
    status = {"status": {"clusters": [{"name": str(number), "shoot": shoot} for number in range(127)]}}
    await meters.patch(USER, "", "pods", lambda meter: meter | status, WRITE_OPTIONS, subresource="status")

    await report(meters, "last")
    with raises_status(403, "garden-dev", 128):
        await report(meters, "one-more")


async def test_neither_one_project_nor_all_of_them_can_fill_the_meter(meters: Rest, monkeypatch) -> None:
    for number in range(15):
        await report(meters, f"dev-{number}")
    with raises_status(403, "garden-dev"):
        await report(meters, "one-more")
    await report(meters, "other", "garden-other")

    monkeypatch.setattr(meter_status_rights, "MAX_METER_BYTES", 50_000)
    with raises_status(403, "50000"):
        await report(meters, "third", "garden-third")
    await report(meters, "third", "garden-third", USER)
    await report(meters, "other", "garden-other", conditions=[READY | {"reason": "Changed"}])


async def test_a_shoot_has_only_one_entry(meters: Rest) -> None:
    shoot = {"namespace": "garden-dev", "name": "dev", "uid": "1"}
    await report(meters, "dev")
    await report(meters, "existing")

    for name in ("new", "existing"):
        with raises_status(403, '"dev"', "--uninstall"):
            await report(meters, name, shoot=shoot)


@pytest.mark.parametrize("padding", ["", '"' * 200], ids=["short names", "names that need escaping"])
async def test_the_servers_conditions_fit_into_a_full_meter(meters: Rest, monkeypatch, padding: str) -> None:
    monkeypatch.setattr(meter_status_rights, "MAX_METER_BYTES", 15_000)
    shared = {"status": {"clusters": [{"name": "east", "conditions": [READY | {"message": ""}]}]}}
    await meters.patch(USER, "", "pods", lambda meter: meter | shared, WRITE_OPTIONS, subresource="status")
    with raises_status(403, "15000"):
        for number in range(100):
            shoot = {"namespace": "garden-dev", "name": f"dev-{number}", "uid": "1"}
            await report(meters, f"{number}{padding}", shoot=shoot, conditions=[])

    await silence(meters)

    assert len((await meters.get("", "pods")).body) <= 15_000


async def test_a_tenant_cannot_keep_trading_the_servers_condition_for_padding(meters: Rest, monkeypatch) -> None:
    monkeypatch.setattr(meter_status_rights, "MAX_SHOOT_ENTRY_BYTES", 500)
    for count in range(20):
        with suppress(StatusError):
            ready = READY | {"message": ""}
            await report(meters, "dev", conditions=[ready], excludedNamespaces=["x" * 60] * count)
        await silence(meters)

    (entry,) = clusters_of((await meters.get("", "pods")).object())
    assert 0 < len("".join(entry["excludedNamespaces"])) < 500


async def test_a_tenant_cannot_borrow_the_servers_field_manager(meters: Rest) -> None:
    """If that manager owned `shoot`, a shared cluster that takes its name back would remain the tenant's."""

    def change(meter: Object) -> Object:
        clusters_of(meter)[0]["shoot"]["name"] = "another"
        return meter

    await report(meters, "west")
    await silence(meters)

    with raises_status(403, field_manager("west")):
        await meters.patch(TENANT, "", "pods", change, WRITE_OPTIONS, subresource="status")
