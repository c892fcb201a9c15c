"""Amounts: errors, warnings, and how they are displayed."""

from typing import Any

import pytest

from apis.garden.v1beta1.common.amounts import in_one_unit, readable, refused_amount, shown_amount
from apis.garden.v1beta1.common.fields import amounts_text, usage_text
from apis.garden.v1beta1.common.metric_nouns import metric_noun, metric_title
from apis.garden.v1beta1.register import BY_KIND, SHOOT_LIMIT_RANGE
from apis.meta.storage.record import NO_HEADER
from apis.meta.types.quantity import Quantity, nanos_of
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_quota, an_object
from tests.helpers.objects.prepared import faults, settle


@pytest.mark.parametrize(
    ("metric", "text", "expected"),
    [
        ("machines", "3k", "3000"),
        ("shoots", "999k", "999000"),
        ("shoots", "1e3", "1000"),
        ("gpus", "0", "0"),
        ("cpu", "1M", "1M"),
        ("cpu", "1500k", "1500k"),
        ("cpu", "30500m", "30.5"),
        ("cpu", "100m", "100m"),
        ("cpu", "18", "18"),
        ("memory", "12992276070400m", "12.1Gi"),
        ("memory", "38976828211200m", "36.3Gi"),
        ("storage.fast", "7500000000", "~6.984Gi"),
        ("memory", "12992276070401m", "~12.1Gi"),
        ("pvc.slow", "1099511627777", "~1Ti"),
        ("memory", "72Gi", "72Gi"),
        ("memory", "12100M", "12100M"),
        ("memory", "512", "512"),
        ("memory", "1500m", "1500m"),
        ("memory", "0", "0"),
        ("memory", "lots", "lots"),
        ("cpu", "lots", "lots"),
        ("unknown", "2k", "2000"),
    ],
)
def test_an_amount_is_displayed_with_a_readable_suffix(metric: str, text: str, expected: str) -> None:
    assert readable(metric, text) == expected


@pytest.mark.parametrize(
    ("quantity", "shown"),
    [
        ("0.12208", "~0.12"),
        ("1234.5678", "~1234.57"),
        ("0.0416667", "~0.042"),
        ("0.000123456", "~0.00012"),
        ("0.0999999", "~0.10"),
        ("0.0125", "0.0125"),
        ("12.125", "12.125"),
        ("-0.12208", "~-0.12"),
    ],
)
def test_money_has_few_digits_everywhere(quantity: str, shown: str) -> None:
    assert readable("cost", quantity) == shown
    assert shown_amount("cost", nanos_of(quantity)) == shown
    assert in_one_unit("cost", Quantity.parse("2"), nanos_of(quantity)) == ["2.00", shown]


def test_a_refusal_shows_a_cost_that_only_just_exceeds_its_limit() -> None:
    assert refused_amount("cost", nanos_of("0.12008"), "DecimalSI") == "0.12008"


@pytest.mark.parametrize(
    ("quantity", "shown"),
    [("46142857142n", "46.14"), ("999999994n", "1"), ("46500m", "46.5"), ("125m", "0.125"), ("500u", "0.0005")],
)
def test_gpu_slices_look_the_same_everywhere(quantity: str, shown: str) -> None:
    gpu = "requests.nvidia.com/gpu"

    assert readable(gpu, quantity) == shown
    assert shown_amount(gpu, nanos_of(quantity)) == shown
    assert in_one_unit(gpu, Quantity.parse("43"), nanos_of(quantity)) == ["43", shown]


def test_a_size_has_a_unit_even_beside_a_limit_without_one() -> None:
    assert shown_amount("memory", nanos_of("32Gi"), Quantity.parse("200").format) == "32Gi"


def test_amounts_without_a_tilde_are_exact() -> None:
    for sixteenths in range(16, 4000):
        text = shown_amount("memory", sixteenths * 2**30 * 10**9 // 16)

        assert text.startswith("~") or nanos_of(text) == sixteenths * 2**30 * 10**9 // 16


def test_columns_show_readable_amounts() -> None:
    used = {"machines": "1k", "memory": "12992276070400m"}

    assert usage_text(used, {"machines": "3k", "memory": "20Gi", "shoots": "2k"}) == (
        "machines: 1000/3000, memory: 12.1Gi/20Gi, shoots: 0/2000"
    )
    assert usage_text(None, {"machines": "3k"}) == "machines: -/3000"
    assert amounts_text(used) == "machines: 1000, memory: 12.1Gi"


def test_the_columns_of_a_limit_range_show_readable_amounts() -> None:
    limits = [{"type": "Shoot", "min": {"memory": "1.1Gi"}, "max": {"cpu": "2k", "memory": "2Gi"}}]
    settled = settle(an_object("ShootLimitRange", name="a", spec={"limits": limits}))

    cell = SHOOT_LIMIT_RANGE.columns[0].cell(settled, NO_HEADER)

    assert cell == "Shoot: cpu <= 2000, memory 1.1Gi..2Gi"


def quota(**metrics: Any) -> Object:
    return a_quota() | {"spec": {"scope": "secret", "metrics": metrics}}


def profile(machine: Object, provider: str = "aws") -> Object:
    item = {"name": "m", "cpu": "2", "memory": "8Gi", **machine}
    constraints = {"machineTypes": [item]}
    return an_object("CloudProfile", name="p", spec={provider: {"constraints": constraints}})


def limit_range(**limit: Any) -> Object:
    return an_object("ShootLimitRange", name="a", spec={"limits": [{"type": "Worker", **limit}]})


def warnings(new: Object, old: Object | None = None) -> list[str]:
    assert faults(new, old) == []
    before = None if old is None else settle(old)
    return BY_KIND[new["kind"]].warnings(settle(new), before)


@pytest.mark.parametrize("metric", ["shoots", "machines", "loadbalancer", "loadbalancers", "gpu", "gpus"])
def test_countable_metrics_have_no_fractions(metric: str) -> None:
    assert faults(quota(**{metric: 1.5})) == [f'spec.metrics[{metric}]: Invalid value: "1.5": must be an integer']
    assert faults(quota(**{metric: "1e3"})) == []


@pytest.mark.parametrize("metric", ["memory", "storage.x", "disk.x", "pvc.x"])
def test_a_size_is_at_least_one_byte(metric: str) -> None:
    [fault] = faults(quota(**{metric: "200m"}))

    assert fault.startswith(f'spec.metrics[{metric}]: Invalid value: "200m"')
    assert mentions(fault, "byte", "Mi")


@pytest.mark.parametrize(
    "metrics", [{"cpu": "1500m"}, {"memory": "12.1Gi"}, {"memory": "0", "shoots": "0"}, {"memory": "1Mi"}]
)
def test_plausible_amounts_cause_no_warning(metrics: dict[str, str]) -> None:
    assert warnings(quota(**metrics)) == []


@pytest.mark.parametrize("amount", ["64", "1500m", "1023Ki"])
def test_a_size_without_a_suffix_causes_a_warning(amount: str) -> None:
    [warning] = warnings(quota(memory=amount))

    assert mentions(warning, "spec.metrics[memory]", amount, "1Mi")


@pytest.mark.parametrize("metric", ["cpu", "requests.cpu", "requests.nvidia.com/gpu", "count/jobs.batch", "cost"])
def test_a_binary_suffix_on_a_known_count_causes_a_warning(metric: str) -> None:
    new = quota(**{metric: "40Gi"})

    [warning] = warnings(new)

    assert mentions(warning, f"spec.metrics[{metric}]", "40Gi", 40 * 2**30)
    assert warnings(new, new) == []
    assert warnings(quota(**{metric: "40k", "example.com/disk": "40Gi"})) == []


@pytest.mark.parametrize(("amount", "count"), [("5m", 1), ("0.009", 1), ("0.01", 0)])
def test_a_budget_below_a_cent_causes_a_warning_but_such_an_hourly_limit_does_not(amount: str, count: int) -> None:
    new = quota(cost="1m")
    new["spec"]["budget"] = {"metrics": {"cost": amount}}

    assert [mentions(text, "spec.budget.metrics[cost]", "cent") for text in warnings(new)] == [True] * count


def test_stored_amounts_cause_no_error_or_warning_on_other_changes() -> None:
    old = quota(shoots="1500m", memory="200m", **{"disk.x": "64"})
    new = quota(shoots="1500m", memory="200m", cpu="1", **{"disk.x": "64"})

    assert faults(new, old) == []
    assert warnings(new, old) == []
    assert len(faults(quota(shoots="2500m", memory="300m"), old)) == 2


@pytest.mark.parametrize("more", [{}, {"clusterLifetimeDays": 3}, {"clusterLifetimeDays": 3, "machineTypes": ["m"]}])
def test_a_quota_without_metrics_causes_a_warning(more: dict[str, Any]) -> None:
    new = quota()
    new["spec"] |= more

    [warning] = warnings(new)

    assert mentions(warning, "spec.metrics", "empty")
    for other_limit, words in (("clusterLifetimeDays", "lifetime"), ("machineTypes", "machine types")):
        assert mentions(warning, words) == (other_limit in more)
    limited = new | {"spec": new["spec"] | {"metrics": {"cpu": "1"}}}
    assert warnings(new, limited) == warnings(new)
    assert warnings(new, new) == []


def test_removing_a_metric_causes_a_warning_under_either_of_its_names() -> None:
    old = quota(cpu="1", gpus="0")

    [warning] = warnings(quota(gpu="0"), old)

    assert mentions(warning, "spec.metrics[cpu]", "removed")


def test_a_limit_range_without_effect_causes_a_warning() -> None:
    told = ["spec: has no limits and no defaults, so it has no effect"]

    assert warnings(limit_range(max={})) == told
    assert warnings(an_object("ShootLimitRange", name="a", spec={})) == told
    assert warnings(limit_range(max={"machines": "1"})) == []
    assert warnings(an_object("ShootLimitRange", name="a", spec={"defaultMachineType": "m"})) == []


def test_a_machine_type_with_an_implausible_size_causes_a_warning() -> None:
    path = "spec.aws.constraints.machineTypes[0].memory"

    [fault] = faults(profile({"memory": "200m"}))
    assert fault.startswith(f'{path}: Invalid value: "200m"')
    assert mentions(fault, "byte")
    [warning] = warnings(profile({"memory": "8"}))
    assert mentions(warning, path, 8, "1Mi")
    assert warnings(profile({"memory": "8"}), profile({"memory": "8"})) == []
    assert warnings(profile({"memory": "8", "x": 1}), profile({"memory": "8"})) == []
    assert faults(profile({"memory": "200m"}), profile({"memory": "200m", "x": 1})) == []
    assert warnings(profile({"cpu": "500m", "gpu": "0.125", "memory": "0"})) == []


def test_the_volume_of_a_machine_type_with_an_implausible_size_causes_a_warning() -> None:
    own = {"volumeType": "fast", "volumeSize": "20"}

    [warning] = warnings(profile(own, "openstack"))

    assert mentions(warning, "spec.openstack.constraints.machineTypes[0].volumeSize", 20, "1Mi")


def test_amounts_of_limit_ranges_are_validated_like_those_of_quotas() -> None:
    assert faults(limit_range(max={"machines": "1.5"})) == [
        'spec.limits[0].max[machines]: Invalid value: "1.5": must be an integer'
    ]
    assert faults(limit_range(maxLimitRequestRatio={"machines": "1.5"})) == []
    [warning] = warnings(limit_range(max={"memory": "64"}))
    assert mentions(warning, "spec.limits[0].max[memory]", 64, "1Mi")
    old = limit_range(max={"machines": "1500m", "memory": "64"})
    assert warnings(limit_range(max={"machines": "1500m", "memory": "64", "cpu": "1"}), old) == []


@pytest.mark.parametrize(
    ("metric", "given", "shown"),
    [
        ("memory", "1Ti 80Gi 944Gi", "1024Gi 80Gi 944Gi"),
        ("memory", "2Ti 1Ti 0", "2Ti 1Ti 0"),
        ("memory", "1Ti 1Mi", "1024Gi ~0Gi"),
        ("memory", "200G 8Gi", "200G ~8.59G"),
        ("memory", "0 8Gi", "0 8Gi"),
        ("memory", "200 64Gi", "200 64Gi"),
        ("memory", "200M 64Gi", "200M 64Gi"),
        ("memory", "68719476736 8Gi", "64Gi 8Gi"),
        ("requests.cpu", "10 500m 9500m", "10 0.5 9.5"),
        ("cpu", "3k 1500", "3000 1500"),
        ("cost", "2 96m", "2.00 0.096"),
    ],
)
def test_a_line_has_one_unit(metric, given, shown) -> None:
    limit, *amounts = given.split()

    assert in_one_unit(metric, Quantity.parse(limit), *map(nanos_of, amounts)) == shown.split()


@pytest.mark.parametrize(
    ("metric", "title", "budget"),
    [
        ("gpus", "GPUs", "GPU budget"),
        ("requests.nvidia.com/gpu", "GPUs", "GPU budget"),
        ("requests.memory", "Memory", "memory budget"),
        ("disk.premium", "Storage (premium)", "storage budget (premium)"),
        ("fpga.deviceclass.resource.k8s.io/devices", "Devices (fpga)", "device budget (fpga)"),
        ("example.com/licenses", "example.com/licenses", "example.com/licenses budget"),
    ],
)
def test_the_usual_metrics_have_words(metric: str, title: str, budget: str) -> None:
    assert (metric_title(metric), metric_noun(metric, before="budget")) == (title, budget)


def test_two_metrics_with_one_word_stay_apart() -> None:
    metrics = ["cpus", "requests.cpu", "limits.cpu", "gpu", "gpus"]

    assert [metric_title(metric, metrics) for metric in metrics] == [
        *("Machine CPUs", "CPUs", "CPU limits", "Machine GPUs", "Machine GPUs")
    ]
    assert metric_title("gpu", ["gpus", "cpu"]) == "GPUs"
    assert metric_title("requests.amd.com/gpu", ["requests.nvidia.com/gpu"]) == "GPUs (requests.amd.com/gpu)"
