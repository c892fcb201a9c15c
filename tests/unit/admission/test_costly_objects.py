"""The cost of a request is not the product of two sizes that clients choose."""

from typing import Any

import pytest

from admission.quota.model.views import quota_view
from admission.shoots.kind import forbidden_type_messages
from apis.garden.v1beta1.register import SHOOT, SHOOT_LIMIT_RANGE
from apis.meta.errors import MAX_CAUSES, StatusError
from apis.meta.field_errors import MAX_ERRORS, MAX_SHOWN, ErrorType
from apis.meta.fieldmanager.apply import Applier, Apply
from apis.meta.fieldmanager.managed_fields import APPLY, UPDATE, Entries, capped
from apis.meta.fieldmanager.managed_fields_updater import ManagedFieldsUpdater
from apis.meta.storage.record import Record, encode_body
from apis.meta.structured_merge import field_set
from apis.meta.values import Object
from tests.helpers.objects.builders import MACHINES, a_profile, a_quota, a_shoot, a_worker
from tests.helpers.pace import times_longer

LONG = "a" * 10_000
MANY = 300
NOW = "2020-01-01T00:00:00Z"
UPDATER = ManagedFieldsUpdater(SHOOT)


def apply(live: Object | None, manager: str, **spec: object) -> Object:
    config = a_shoot()
    config["spec"] |= spec
    return Applier(SHOOT, UPDATER).apply(live, config, Apply(manager=manager, timestamp=NOW)).obj


def entries(operation: str, count: int) -> Entries:
    return [UPDATER.entry(f"m{n}", operation, subresource="", time=NOW, fields={f"f:{n}": {}}) for n in range(count)]


def merge_old_updates(count: int) -> None:
    capped(entries(UPDATE, count))


def remove_an_applied_field(count: int) -> None:
    live = apply(None, "me", extra=1)
    live["metadata"]["managedFields"] += entries(APPLY, count)
    apply(live, "me")


def parse_spellings_of_one_element(count: int) -> None:
    field_set.parse({"v:1" + f"{n:b}".replace("0", " ").replace("1", "\t"): {f"f:{n}": {}} for n in range(count)})


@pytest.mark.parametrize("step", [merge_old_updates, remove_an_applied_field, parse_spellings_of_one_element])
def test_ten_times_the_managed_fields_do_not_cost_a_hundred_times(step: Any) -> None:
    assert times_longer(lambda: step(10 * MANY), lambda: step(MANY)) < 40


def test_conflicts_are_limited_in_number_and_length() -> None:
    names = [str(n) for n in range(MAX_CAUSES + 7)]
    live = apply(None, "one", extra={LONG: dict.fromkeys(names, 1)})

    with pytest.raises(StatusError, match=f"with {len(names)} conflicts") as caught:
        apply(live, "other", extra={LONG: dict.fromkeys(names, 2)})

    assert len(caught.value.status()["details"]["causes"]) == MAX_CAUSES
    assert caught.value.message.endswith("\nand 7 more")
    assert LONG not in caught.value.message


def test_the_key_of_an_applied_list_item_is_cut_in_paths() -> None:
    with pytest.raises(StatusError, match="machineType: expected string") as caught:
        apply(None, "me", cloud={"aws": {"workers": [{"name": LONG, "machineType": 1}]}})

    assert LONG not in caught.value.message


def test_refusals_of_machine_types_are_limited_in_number_and_length() -> None:
    shoot = a_shoot(workers=[a_worker(name=f"w{n}") for n in range(MAX_ERRORS + 1)])
    quota = a_quota()
    quota["spec"]["machineTypes"] = [f"{LONG}{n}" for n in range(3)]
    profile = a_profile(machines=dict.fromkeys(quota["spec"]["machineTypes"], MACHINES["small"]))
    record = Record("long-names", 1, 0, encode_body(profile))

    found = list(forbidden_type_messages(shoot, None, record, [quota_view("key", quota)]))

    assert len(found) == MAX_ERRORS
    assert len(found[0]) < 2 * MAX_SHOWN
    assert found[0].endswith(" ...")


@pytest.mark.parametrize("field", ["defaultMachineType", "defaultVolumeType"])
def test_a_long_default_type_is_refused(field: str) -> None:
    (error,) = SHOOT_LIMIT_RANGE.schema.validate({"spec": {field: LONG}})

    assert error.type is ErrorType.TOO_LONG
