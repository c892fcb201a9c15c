"""The number of metric names in a ledger is bounded, and no namespace can use that against others."""

import pytest

from admission.quota.write_rules.metric_bounds import MAX_PER_NAMESPACE, MAX_PER_QUOTA
from apis.garden.v1beta1.metering.quotaclaim_fields import MAX_CLAIMED_METRICS
from apis.meta.values import Object
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_binding, a_claim, a_quota
from tests.helpers.status_errors import raises_status


@pytest.fixture
def simulator() -> QuotaSimulator:
    simulator = QuotaSimulator()
    simulator.put(a_quota(metrics={"example.com/licenses": "5"}))
    simulator.put(a_binding(quotas=["quota"]))
    return simulator


def flood(simulator: QuotaSimulator, namespace: str, *quotas: str) -> None:
    simulator.put(a_binding(namespace=namespace, quotas=quotas))
    for claim in range(MAX_PER_NAMESPACE // MAX_CLAIMED_METRICS):
        names = (f"{namespace}.io/m{claim}-{n}" for n in range(MAX_CLAIMED_METRICS))
        simulator.put(a_claim(f"claim-{claim}", dict.fromkeys(names, "1"), namespace=namespace))


def test_a_namespace_with_too_many_metrics_blocks_only_its_own_new_ones(simulator: QuotaSimulator) -> None:
    flood(simulator, "noisy", "quota")

    with raises_status(403, "exceeded quota:", "namespace", MAX_PER_NAMESPACE, "noisy.io/more"):
        simulator.put(a_claim("more", {"noisy.io/more": "1"}, namespace="noisy", binding=None))
    simulator.put(a_claim("known", {"noisy.io/m1-1": "1", "pods": "1"}, namespace="noisy"))
    simulator.put(a_claim("other", {"example.com/new": "1"}))
    simulator.delete("QuotaClaim", "noisy", "claim-3")
    simulator.put(a_claim("more", {"noisy.io/more": "1"}, namespace="noisy"))


def test_a_quota_with_too_many_metrics_still_takes_those_that_it_limits(simulator: QuotaSimulator) -> None:
    for number in range(MAX_PER_QUOTA // MAX_PER_NAMESPACE):
        flood(simulator, f"noisy-{number}", "quota")
    many = {f"example.com/m{n}": "1" for n in range(MAX_CLAIMED_METRICS)}
    flood(simulator, "late")

    for refused in (a_claim("many", many), a_binding(namespace="late", quotas=["quota"])):
        with raises_status(403, "exceeded quota:", "garden-trial/quota", MAX_PER_QUOTA):
            simulator.put(refused)
    simulator.put(a_quota(metrics=many))
    simulator.put(a_claim("many", many | {"requests.cpu": "1"}))


def test_fixed_names_take_no_space(simulator: QuotaSimulator) -> None:
    fixed = dict.fromkeys(("pods", "count/pods", "requests.cpu", "nodes.gpu"), "1")
    simulator.put(a_claim("before", fixed, namespace="noisy", binding=None))

    flood(simulator, "noisy", "quota")

    simulator.put(a_claim("after", {"count/services": "1"}, namespace="noisy"))


def test_long_names_take_more_space(simulator: QuotaSimulator) -> None:
    def claim(name: str) -> Object:
        names = (f"count/{name}{n}.{'x' * 200}" for n in range(MAX_CLAIMED_METRICS))
        return a_claim(name, dict.fromkeys(names, "1"))

    simulator.put(claim("first"))
    simulator.put(claim("second"))

    with raises_status(403, "namespace", MAX_PER_NAMESPACE):
        simulator.put(claim("third"))
