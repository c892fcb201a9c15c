from typing import Any

import pytest

from apis.garden.v1beta1.register import QUOTA, SHOOT
from apis.meta.encoding import codec
from apis.meta.errors import StatusError
from apis.meta.fieldmanager.apply import LAST_APPLIED, Applied, Applier, Apply
from apis.meta.fieldmanager.managed_fields_updater import BEFORE_APPLY, ManagedFieldsUpdater
from apis.meta.values import Object
from tests.helpers.objects.builders import API_VERSION, a_quota, a_shoot, a_worker

NOW = "2024-01-01T00:00:00Z"
QUOTAS = ManagedFieldsUpdater(QUOTA)
SHOOTS = ManagedFieldsUpdater(SHOOT)


def a_config(**spec: Any) -> Object:
    return {"apiVersion": API_VERSION, "kind": "Quota", "metadata": {"name": "a"}, "spec": spec}


def applied(live: Object | None, config: Any, manager: str = "alice", **how: Any) -> Applied:
    applier = Applier(QUOTA, QUOTAS)
    return applier.apply(live, config, Apply(manager=manager, timestamp=NOW, **how))


def applied_shoot(live: Object | None, config: Any, manager: str = "alice", **how: Any) -> Object:
    applier = Applier(SHOOT, SHOOTS)
    return applier.apply(live, config, Apply(manager=manager, timestamp=NOW, **how)).obj


def refusal(live: Object | None, config: Any, manager: str = "alice", **how: Any) -> StatusError:
    with pytest.raises(StatusError) as refused:
        applied(live, config, manager, **how)
    return refused.value


def a_shoot_with(*names: str, **extra: Any) -> Object:
    shoot = a_shoot(workers=[a_worker(name=name) for name in names])
    shoot["spec"].update(extra)
    return shoot


def worker_names(shoot: Object) -> list[str]:
    return [worker["name"] for worker in shoot["spec"]["cloud"]["aws"]["workers"]]


# Removal


def test_a_field_that_is_no_longer_applied_is_removed() -> None:
    live = applied(None, a_config(scope="secret", metrics={"cpu": "1", "gpu": "1"})).obj
    live = applied(live, a_config(scope="secret", metrics={"cpu": "1"})).obj
    assert live["spec"]["metrics"] == {"cpu": "1"}


def test_a_field_that_another_manager_applies_too_is_kept() -> None:
    live = applied(None, a_config(scope="secret", metrics={"cpu": "1"})).obj
    live = applied(live, a_config(scope="secret"), "bob").obj
    live = applied(live, a_config(metrics={"cpu": "1"})).obj
    assert live["spec"]["scope"] == "secret"


def test_fields_of_other_managers_below_a_removed_field_are_kept() -> None:
    live = applied_shoot(None, a_shoot_with("a", addons={"x": {"enabled": True}}))
    bobs = {**a_shoot(), "spec": {"addons": {"y": {"enabled": True}}}}
    live = applied_shoot(live, bobs, "bob")
    live = applied_shoot(live, a_shoot_with("a"))
    assert live["spec"]["addons"] == {"y": {"enabled": True}}


def test_an_emptied_object_that_another_owns_stays_empty() -> None:
    live = a_quota()
    live["spec"]["metrics"] = {}
    live["metadata"]["managedFields"] = QUOTAS.created(live, manager="creator", timestamp=NOW)
    live = applied(live, a_config(metrics={"cpu": "1"}), "bob").obj
    live = applied(live, a_config(scope="secret"), "bob").obj
    assert live["spec"] == {"scope": "secret", "metrics": {}}


def test_an_item_that_is_no_longer_applied_is_removed() -> None:
    live = applied_shoot(None, a_shoot_with("a", "b"))
    assert worker_names(applied_shoot(live, a_shoot_with("b"))) == ["b"]


def test_an_item_of_another_manager_is_kept() -> None:
    live = applied_shoot(None, a_shoot_with("a"))
    other = {**a_shoot(), "spec": {"cloud": {"aws": {"workers": [a_worker(name="b")]}}}}
    live = applied_shoot(live, other, "bob")
    assert worker_names(applied_shoot(live, a_shoot_with("c"))) == ["b", "c"]


# Merging


def test_the_applied_order_holds_among_applied_items() -> None:
    live = applied_shoot(None, a_shoot_with("a", "b", "c"))
    assert worker_names(applied_shoot(live, a_shoot_with("c", "a", "b"))) == ["c", "a", "b"]


def test_a_set_is_joined() -> None:
    live = applied(None, a_config(scope="secret", metrics={}, machineTypes=["a", "b"])).obj
    live = applied(live, a_config(machineTypes=["c", "b"]), "bob").obj
    assert live["spec"]["machineTypes"] == ["a", "c", "b"]


def test_an_atomic_list_is_replaced() -> None:
    live = applied_shoot(None, a_shoot_with("a", dns={"providers": [1, 2]}))
    live = applied_shoot(live, a_shoot_with("a", dns={"providers": [3]}))
    assert live["spec"]["dns"]["providers"] == [3]


def test_a_quantity_as_a_number_is_no_change() -> None:
    live = applied(None, a_config(scope="secret", metrics={"cpu": "1"})).obj
    again = applied(live, a_config(scope="secret", metrics={"cpu": 1}), "bob")
    assert again.obj["spec"] == live["spec"]


def test_a_null_in_a_map_is_left_to_validation() -> None:
    live = applied(None, a_config(scope="secret", metrics={"cpu": "1"})).obj
    live = applied(live, a_config(metrics={"cpu": None})).obj
    assert live["spec"]["metrics"] == {"cpu": None}


def test_an_apply_without_changes_returns_the_live_object() -> None:
    config = a_config(scope="secret", metrics={"cpu": "1"})
    live = applied(None, config).obj
    assert applied(live, config).obj is live


def test_neither_the_live_object_nor_the_configuration_is_changed() -> None:
    config = a_shoot_with("a", addons={"x": {"enabled": True}})
    live = applied_shoot(None, config)
    before = codec.deep_copy(live)
    sent = a_shoot_with("b")
    applied_shoot(live, sent)
    assert live == before
    assert sent == a_shoot_with("b")


# Conflicts


def test_several_conflicts_are_grouped_by_manager() -> None:
    live = applied(None, a_config(scope="secret", metrics={"cpu": "1"})).obj
    live = applied(live, a_config(clusterLifetimeDays=1), "bob").obj
    error = refusal(live, a_config(scope="project", metrics={"cpu": "2"}, clusterLifetimeDays=2), "eve")
    assert error.message == (
        'Apply failed with 3 conflicts: conflicts with "alice":\n- .spec.scope\n- .spec.metrics.cpu\n'
        'conflicts with "bob":\n- .spec.clusterLifetimeDays'
    )
    assert error.details is not None
    assert error.details["causes"][0] == {
        "reason": "FieldManagerConflict",
        "message": 'conflict with "alice"',
        "field": ".spec.scope",
    }


def test_a_conflict_about_the_status_names_the_subresource() -> None:
    live = applied_shoot(None, a_shoot())
    status = {"apiVersion": API_VERSION, "kind": "Shoot", "status": {"seed": "a"}}
    live = applied_shoot(live, status, "ctl", subresource="status")
    with pytest.raises(StatusError) as refused:
        applied_shoot(live, {**status, "status": {"seed": "b"}}, subresource="status")
    assert refused.value.message == (
        'Apply failed with 1 conflict: conflict with "ctl" with subresource "status": .status.seed'
    )


def test_force_takes_the_field() -> None:
    live = applied(None, a_config(scope="secret", metrics={"cpu": "1"})).obj
    result = applied(live, a_config(metrics={"cpu": "2"}), "bob", force=True)
    assert [entry["fieldsV1"] for entry in result.entries] == [
        {"f:spec": {"f:scope": {}}},
        {"f:spec": {"f:metrics": {"f:cpu": {}}}},
    ]


def test_fields_from_before_the_first_apply_have_an_owner() -> None:
    error = refusal(a_quota(metrics={"cpu": "1"}), a_config(metrics={"cpu": "2"}))
    assert error.message == (
        f'Apply failed with 1 conflict: conflict with "{BEFORE_APPLY}" using {API_VERSION}: .spec.metrics.cpu'
    )


def test_kubectl_takes_over_what_it_applied_without_the_server() -> None:
    live = a_quota(metrics={"cpu": "1"})
    last = codec.encode({**live, "metadata": {"name": "quota"}}).decode()
    live["metadata"]["annotations"] = {LAST_APPLIED: last}
    live["metadata"]["managedFields"] = QUOTAS.created(live, manager="kubectl-client", timestamp=NOW)
    new = applied(live, a_config(scope="secret", metrics={"cpu": "2"}), "kubectl").obj
    assert new["spec"]["metrics"] == {"cpu": "2"}
    assert '"cpu":"2"' in new["metadata"]["annotations"][LAST_APPLIED]
    assert refusal(live, a_config(metrics={"cpu": "2"}), "other").code == 409


def test_kubectl_does_not_take_over_what_others_changed_since() -> None:
    live = a_quota(metrics={"cpu": "1"})
    last = {**live, "spec": {"scope": "secret", "metrics": {"cpu": "7"}}}
    live["metadata"]["annotations"] = {LAST_APPLIED: codec.encode(last).decode()}
    live["metadata"]["managedFields"] = QUOTAS.created(live, manager="creator", timestamp=NOW)
    assert refusal(live, a_config(metrics={"cpu": "2"}), "kubectl").code == 409


# What is no configuration


@pytest.mark.parametrize(
    ("spec", "fault"),
    [
        ({"nope": 1}, ".spec.nope: field not declared in schema"),
        ({"scope": 1}, ".spec.scope: expected string, got &value.valueUnstructured{Value:1}"),
        ({"metrics": [1]}, ".spec.metrics: expected map, got &{[1]}"),
        ({"metrics": {"cpu": {"a": 1}}}, ".spec.metrics.cpu: expected any scalar, got &{map[a:1]}"),
        ({"machineTypes": "x"}, ".spec.machineTypes: expected list, got &{x}"),
        ({"machineTypes": ["a", "a"]}, '.spec.machineTypes: duplicate entries for key [="a"]'),
        (
            {"machineTypes": [None]},
            ".spec.machineTypes: element 0: associative list without keys has an element that's an explicit null",
        ),
        ({"clusterLifetimeDays": "x"}, ".spec.clusterLifetimeDays: expected numeric (int or float), got string"),
    ],
)
def test_a_configuration_that_does_not_match_the_schema_is_a_400(spec: Any, fault: str) -> None:
    error = refusal(None, a_config(**spec))
    prefix = f"failed to create typed patch object (/a; {API_VERSION}, Kind=Quota): "
    assert (error.code, error.reason) == (400, "BadRequest")
    assert error.message == prefix + fault


@pytest.mark.parametrize(
    ("workers", "fault"),
    [
        (
            [{}],
            'element 0: associative list with keys has an element that omits all key fields ["name"] '
            "(and doesn't have default values for any key fields)",
        ),
        ([1], "element 0: associative list with keys may not have non-map elements"),
        ([{"name": "a"}, {"name": "a"}], 'duplicate entries for key [name="a"]'),
    ],
)
def test_items_need_their_keys(workers: Any, fault: str) -> None:
    shoot = a_shoot()
    shoot["spec"]["cloud"]["aws"]["workers"] = workers
    with pytest.raises(StatusError) as refused:
        applied_shoot(None, shoot)
    assert refused.value.message.endswith(f".spec.cloud.aws.workers: {fault}")


def test_several_errors_have_a_line_each() -> None:
    config = a_config(scope=1)
    config["metadata"]["labels"] = {"a": 1}
    message = refusal(None, config).message
    value = "expected string, got &value.valueUnstructured{Value:1}"
    assert message.endswith(f"errors:\n  .metadata.labels.a: {value}\n  .spec.scope: {value}")


@pytest.mark.parametrize("config", [None, [], "x", 1])
def test_what_is_no_object_is_a_bad_request(config: Any) -> None:
    assert refusal(None, config).code == 400


def test_removing_labels_keeps_the_system_metadata() -> None:
    config = a_config(scope="secret", metrics={})
    live = applied(None, {**config, "metadata": {"name": "a", "labels": {"x": "y"}}}).obj
    live["metadata"]["uid"] = "u"
    new = applied(live, config).obj["metadata"]
    assert (new["name"], new["uid"]) == ("a", "u")
    assert "labels" not in new


def test_an_applied_object_with_only_an_empty_list_is_kept() -> None:
    live = applied_shoot(None, {**a_shoot(), "spec": {"cloud": {"seed": "s"}}})
    live["spec"]["cloud"]["aws"] = {"workers": []}
    live = applied_shoot(live, {**a_shoot(), "spec": {"cloud": {}}})
    assert live["spec"] == {"cloud": {"aws": {"workers": []}}}


@pytest.mark.parametrize("last", ["", "{", "[]", '{"apiVersion":"v1"}', f'{{"apiVersion":"{API_VERSION}","nope":1}}'])
def test_an_invalid_last_applied_configuration_is_ignored(last: str) -> None:
    live = a_quota(metrics={"cpu": "1"})
    live["metadata"]["annotations"] = {LAST_APPLIED: last}
    assert refusal(live, a_config(metrics={"cpu": "2"}), "kubectl").code == 409


def test_the_last_applied_annotation_does_not_contain_itself() -> None:
    live = a_quota(metrics={"cpu": "1"})
    live["metadata"]["annotations"] = {LAST_APPLIED: "{}"}
    config = a_config(scope="secret")
    config["metadata"]["annotations"] = {LAST_APPLIED: "{}"}
    new = applied(live, config, "kubectl", force=True).obj
    again = applied(new, config, "kubectl", force=True).obj
    assert LAST_APPLIED not in again["metadata"]["annotations"][LAST_APPLIED]


@pytest.mark.parametrize(
    ("version", "shown"),
    [("v1", "/v1, Kind=Quota"), ("a/b/c", "/, Kind="), (1, "/, Kind=Quota"), ("x.y/v1", "x.y/v1, Kind=Quota")],
)
def test_another_kind_of_object_is_a_bad_request(version: Any, shown: str) -> None:
    error = refusal(None, {**a_config(), "apiVersion": version})
    assert (error.code, error.message) == (400, f"invalid object type: {shown}")


def test_a_configuration_without_metadata_owns_none() -> None:
    config = {"apiVersion": API_VERSION, "kind": "Quota", "spec": {"scope": "secret"}}
    assert applied(a_quota(), config).obj["metadata"]["name"] == "quota"


def test_an_apply_without_fields_has_no_entry() -> None:
    live = applied(None, a_config(scope="secret")).obj
    config = {"apiVersion": API_VERSION, "kind": "Quota", "metadata": {"name": "a"}}
    result = applied(live, config)
    assert result.entries == []
    assert "managedFields" not in result.obj["metadata"]


# A Shoot's conditions

READY, HEALTHY = ({"type": name, "status": "True"} for name in ("Ready", "Healthy"))


def with_conditions(live: Object, conditions: Any, manager: str) -> Object:
    config = {"apiVersion": API_VERSION, "kind": "Shoot", "status": {"conditions": conditions}}
    return applied_shoot(live, config, manager, subresource="status")


@pytest.mark.parametrize("own", [[READY], [READY, READY], [{"status": "True"}, {"type": 1}], ["Ready", [READY]]])
def test_each_controller_adds_and_removes_its_own_conditions(own: list[Any]) -> None:
    live = with_conditions(applied_shoot(None, a_shoot()), [HEALTHY], "care")

    live = with_conditions(live, own, "other")
    assert live["status"]["conditions"] == [HEALTHY, *own]
    assert with_conditions(live, own, "other") is live
    assert with_conditions(live, [HEALTHY], "care") is live

    assert with_conditions(live, [], "other")["status"]["conditions"] == [HEALTHY]


def test_changing_another_controllers_condition_is_a_conflict() -> None:
    live = with_conditions(applied_shoot(None, a_shoot()), [HEALTHY], "care")
    with pytest.raises(StatusError) as refused:
        with_conditions(live, [{**HEALTHY, "status": "False"}], "other")
    assert refused.value.code == 409
