"""Quota: its schema, rules and row."""

from typing import Any

import pytest

from apis.garden.v1beta1.quotas.quota_warnings import quota_warnings
from apis.garden.v1beta1.register import QUOTA, QUOTA_USAGE
from apis.meta.storage.record import NO_HEADER
from apis.meta.table import cells
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.fakes.clock import NOW
from tests.helpers.objects.builders import a_quota, an_object
from tests.helpers.objects.prepared import faults, settle


def with_spec(**changes: Any) -> Object:
    quota = a_quota()
    quota["spec"] |= changes
    return quota


def row(quota: Object) -> dict[str, object]:
    _, *found = cells(QUOTA, quota, NO_HEADER, now=NOW)
    return {column.name: cell for column, cell in zip(QUOTA.columns, found, strict=True)}


def test_metrics_may_be_empty_for_a_quota_that_only_limits_lifetimes() -> None:
    assert faults(with_spec(metrics={}, clusterLifetimeDays=1)) == []


@pytest.mark.parametrize("days", [0, -1, 36_501])
def test_an_invalid_lifetime_is_refused(days: int) -> None:
    [fault] = faults(with_spec(clusterLifetimeDays=days))

    assert fault.startswith(f"spec.clusterLifetimeDays: Invalid value: {days}: ")


@pytest.mark.parametrize(("name", "meant"), [("pod", "pods"), ("request.cpu", "requests.cpu"), ("CPU", "cpu")])
def test_a_misspelt_metric_is_answered_with_the_nearest_name(name: str, meant: str) -> None:
    [fault] = faults(with_spec(metrics={name: "1"}))

    assert fault.startswith(f'spec.metrics[{name}]: Unsupported value: "{name}"')
    assert mentions(fault, f'"{meant}"')


def test_an_unknown_metric_is_told_where_the_known_ones_are_listed() -> None:
    [fault] = faults(with_spec(metrics={"ram": "1"}))

    assert fault.startswith('spec.metrics[ram]: Unsupported value: "ram"')
    assert "kubectl explain squota.spec.metrics" in fault


@pytest.mark.parametrize("name", ["ram", "vms", "lbs"])
@pytest.mark.parametrize("scope", ["secret", "project"])
def test_without_a_selector_an_unknown_limit_or_budget_is_told_the_metrics_of_shoots(scope: str, name: str) -> None:
    budget, limit = faults(with_spec(scope=scope, metrics={name: "1"}, budget={"metrics": {name: "1"}}))

    for fault in (budget, limit):
        assert mentions(fault, "memory", "machines", "loadbalancer")
        assert "requests.cpu" not in fault


@pytest.mark.parametrize("scope", ["shared", "project"])
def test_with_a_selector_an_unknown_limit_or_budget_is_told_the_metrics_of_pods(scope: str) -> None:
    amounts = {"metrics": {"ram": "1"}}
    budget, limit = faults(with_spec(scope=scope, namespaceSelector={}, budget=amounts, **amounts))

    for fault in (budget, limit):
        assert "requests.cpu" in fault
        assert "Shoot" not in fault


@pytest.mark.parametrize(
    ("first", "second"), [("cpu", "cpus"), ("gpus", "gpu"), ("storage.x", "disk.x"), ("loadbalancer", "loadbalancers")]
)
def test_a_metric_has_one_of_its_two_names(first: str, second: str) -> None:
    [fault] = faults(with_spec(metrics={first: "1", second: "1"}))

    assert fault.startswith(f'spec.metrics[{second}]: Invalid value: "1"')
    assert mentions(fault, first)


def test_numbers_are_quantities() -> None:
    quota = settle(with_spec(metrics={"cpu": 1.5, "gpu": 0, "memory": "1024Gi"}))

    assert quota["spec"]["metrics"] == {"cpu": "1.5", "gpu": "0", "memory": "1024Gi"}


def test_null_is_not_an_amount() -> None:
    [fault] = faults(with_spec(metrics={"cpu": None, "gpu": "1"}))

    assert fault.startswith('spec.metrics[cpu]: Invalid value: "null"')
    assert mentions(fault, 0, "omit")


@pytest.mark.parametrize("amount", ["-1", "-1n", -1])
def test_a_negative_amount_is_refused(amount: object) -> None:
    [fault] = faults(with_spec(metrics={"cpu": amount}))

    assert fault.startswith("spec.metrics[cpu]: Invalid value: ")
    assert fault.endswith("must be greater than or equal to 0")


def test_all_faults_are_reported_at_once() -> None:
    quota = with_spec(scope="x", metrics={"a": "1", "cpu": "x"}, clusterLifetimeDays=0)

    assert [fault.split(": ")[0] for fault in faults(quota)] == [
        "spec.scope",
        "spec.metrics[cpu]",
        "spec.clusterLifetimeDays",
        "spec.metrics[a]",
    ]


def test_the_scope_is_immutable() -> None:
    assert faults(a_quota(scope="project"), a_quota(scope="secret")) == [
        'spec.scope: Invalid value: "project": field is immutable'
    ]


def test_everything_but_the_scope_may_change() -> None:
    new = a_quota(metrics={"memory": "1Gi"}, days=3)
    new["spec"]["machineTypes"] = ["small"]

    assert faults(new, a_quota()) == []


def test_a_quota_cannot_lose_its_spec() -> None:
    quota = a_quota()
    del quota["spec"]

    assert "spec: Required value" in faults(quota, a_quota())


def test_a_machine_type_is_listed_once() -> None:
    assert faults(with_spec(machineTypes=["a", "a"])) == ['spec.machineTypes[1]: Duplicate value: "a"']


def test_a_condition_is_one_per_type() -> None:
    ready = {
        "type": "Ready",
        "status": "True",
        "reason": "R",
        "message": "m",
        "lastTransitionTime": "2020-01-01T00:00:00Z",
    }

    assert faults(a_quota() | {"status": {"conditions": [ready]}}) == []
    assert faults(a_quota() | {"status": {"conditions": [ready, ready]}}) == [
        'status.conditions[1]: Duplicate value: {"type":"Ready"}'
    ]


def test_a_secret_quota_shows_what_is_used_of_each_metric() -> None:
    quota = a_quota(metrics={"memory": "400Gi", "cpu": "20"}, days=14)
    quota["status"] = {"used": {"cpu": "18"}, "hard": quota["spec"]["metrics"]}

    assert row(quota) | {"Age": None} == {
        "Scope": "secret",
        "Highest Usage": "18/20 CPUs",
        "Cluster Lifetime": "14d",
        "Used": "cpu: 18/20, memory: 0/400Gi",
        "Budget": None,
        "Enforced": "True",
        "Reason": "NoMeterNeeded",
        "Status": "Active",
        "Action": "Deny",
        "Selector": None,
        "Parent": None,
        "Ready": None,
        "Age": None,
    }


def test_kubectl_get_in_all_namespaces_fits_a_long_name_and_a_large_budget_in_80_columns() -> None:
    widest = {"Highest Usage": "266387.50/520000.00 EUR", "Enforced": "Unknown", "Age": "365d"}
    shown = [column.name for column in QUOTA.columns if not column.priority]

    cells = [max(name, widest.get(name, ""), key=len) for name in shown]

    assert len("   ".join(["engineering", "team-observability", *cells])) <= 80


def test_a_shared_quota_shows_its_limits_with_what_was_granted() -> None:
    quota = a_quota(scope="shared", metrics={"pods": "2"})
    quota["status"] = {"used": {"pods": "3"}, "hard": {"pods": "4"}}

    assert row(quota)["Used"] == "pods: 3/4"


def test_a_per_namespace_quota_shows_that_usage_is_each_namespaces_own() -> None:
    assert row(a_quota(scope="project", metrics={"cpu": "20"}))["Used"] == "cpu: -/20"


def test_a_ledger_shows_what_is_used_and_where_it_is_limited() -> None:
    spec = {"quotaRef": {"namespace": "garden-trial", "name": "q"}, "scope": "project"}
    status = {"used": {"cpu": "2", "memory": "8Gi"}, "hard": {"cpu": "20"}}
    usage = an_object("QuotaUsage", name="x", namespace="dev", spec=spec, status=status)

    assert faults(usage) == []
    assert cells(QUOTA_USAGE, usage, NO_HEADER, now=NOW)[1:5] == [
        "garden-trial/q",
        "2/20 CPUs",
        "project",
        "cpu: 2/20, memory: 8Gi",
    ]
    assert QUOTA_USAGE.indexes["quota"](usage) == ("garden-trial/q",)
    assert {k: f(usage) for k, f in QUOTA_USAGE.selectable_fields.items()} == {
        "spec.quotaRef.namespace": "garden-trial",
        "spec.quotaRef.name": "q",
    }


@pytest.mark.parametrize(
    ("spec", "cells"),
    [
        ({"metrics": {"cpus": "1", "disk.premium": "1Gi"}}, ("True", "NoMeterNeeded")),
        ({"clusterLifetimeDays": 14}, ("True", "NoMeterNeeded")),
        ({"budget": {"metrics": {"cost": "1"}}}, ("True", "NoMeterNeeded")),
        ({"metrics": {"cpu": "1"}, "action": "Warn"}, ("False", "QuotaOnlyWarns")),
        ({}, ("False", "NoLimits")),
        ({"budget": {"metrics": {"cost": "1"}, "whenSpent": "Evict"}}, ("False", "CannotEvict")),
        ({"metrics": {"cpu": "1", "pvc.premium": "1Gi"}}, ("Unknown", "CountedByClients")),
        ({"metrics": {"requests.cpu": "1"}}, ("Unknown", "CountedByClients")),
    ],
)
def test_a_quota_without_a_selector_is_enforced_if_the_server_checks_it_all(spec, cells) -> None:
    shown = row(a_quota() | {"spec": {"scope": "secret", "metrics": {}, **spec}})

    assert (shown["Enforced"], shown["Reason"]) == cells


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("shoots.machinetypes", "spec.machineTypes"),
        ("machineType", "spec.machineTypes"),
        ("shoots.lifetime", "spec.clusterLifetimeDays"),
        ("loadBalancers", '"loadbalancers"'),
        ("clusters", '"shoots"'),
        ("Cluster", '"shoots"'),
        ("Storage.premium", '"storage.premium"'),
        ("requests.NVIDIA.com/gpu", '"requests.nvidia.com/gpu"'),
    ],
)
def test_the_error_about_an_unknown_metric_says_what_was_meant(name: str, meant: str) -> None:
    [fault] = faults(a_quota(metrics={name: "1"}))

    assert meant in fault


def test_a_valid_name_that_differs_from_a_built_in_metric_only_in_case_gets_a_warning() -> None:
    [warning] = quota_warnings(a_quota(metrics={"requests.nvidia.com/GPU": "1", "example.com/CAD": "1"}), None)

    assert '"requests.nvidia.com/gpu"' in warning


@pytest.mark.parametrize(
    ("address", "warns"),
    [("mailto:red@example.com", True), ("red@example.com.", True), ("Red@Example.com", False), ("", False)],
)
def test_a_new_notify_that_is_no_plain_address_gets_a_warning(address: str, warns: bool) -> None:
    quota = a_quota(metrics={"cpu": "4"})
    quota["spec"] |= {"notify": address, "contact": "Ada Lovelace"}

    assert [warning.partition(":")[0] for warning in QUOTA.warnings(quota, None)] == ["spec.notify"] * warns
    assert QUOTA.warnings(quota, quota) == []
