"""A simulator with two quotas and one binding, and the keys of its records."""

from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects import builders

SECRET = "garden.sapcloud.io/quotas/garden-trial/secret"
PER_NAMESPACE = "garden.sapcloud.io/quotas/garden-trial/project"
NAMESPACE_USAGE = "garden.sapcloud.io/quotausages/garden-dev/garden-trial.project"
SECRET_USAGE = "garden.sapcloud.io/quotausages/garden-dev/garden-trial.secret"
LEDGER = ".ledger/bindings/crosssecretbindings/garden-dev/binding"
MACHINE_TYPE = "spec.cloud.aws.workers[0].machineType"


def with_two_quotas() -> QuotaSimulator:
    """Returns a simulator with a secret quota of 20 CPUs, a per-namespace quota of 8, and a binding to both."""
    simulator = QuotaSimulator()
    simulator.put(builders.a_profile())
    simulator.put(builders.a_quota(name="secret", metrics={"cpus": "20", "memory": "400Gi"}))
    simulator.put(builders.a_quota(name="project", scope="project", metrics={"cpu": "8"}))
    simulator.put(builders.a_binding(quotas=["secret", "project"]))
    return simulator
