"""Compares `RunningServices` with a model that looks at everything that runs, after every event."""

import pickle

from hypothesis import given
from hypothesis import strategies as st

from apis.kubernetes.workloads import Workload
from quotaapi.meter.workloads.running_services import MAX_REMEMBERED, MEMORY_SECONDS, RunningServices, Use
from tests.helpers.fakes.clock import Clock

SERVICES = [Workload("shop", "Deployment", "web"), Workload("lab", "Deployment", "web")]
METRICS = ("cpu", "gpu", "storage")

_metrics = st.frozensets(st.sampled_from(METRICS), min_size=1, max_size=2)
_pod_uids = st.sampled_from(["first", "second"])
_pods = st.builds(Use, _pod_uids, _metrics, st.sampled_from(SERVICES), st.just(()))
_devices = st.builds(Use, st.just("device"), _metrics, st.none(), st.tuples(_pod_uids, _pod_uids))
_pauses = st.sampled_from([0, 1, MEMORY_SECONDS - 1, MEMORY_SECONDS])


@given(st.lists(st.tuples(_pods | _devices, st.booleans(), _pauses), min_size=10))
def test_a_service_has_the_metrics_that_it_ran_with_in_the_last_half_hour(events: list[tuple[Use, bool, int]]) -> None:
    clock = Clock()
    services = RunningServices(clock)
    running: dict[str, Use] = {}
    last_used: dict[tuple[Workload | None, str], float] = {}
    for use, is_running, pause in events:
        services.update(running.pop(use.uid, None), use if is_running else None)
        if is_running:
            running[use.uid] = use
        clock.now += pause
        for pod in running.values():
            own = [other for other in running.values() if pod.uid in (other.uid, *other.pods)]
            last_used |= {(pod.service, metric): clock.now for other in own for metric in other.metrics}

        recent = {pair for pair, moment in last_used.items() if clock.now - moment < MEMORY_SECONDS}
        for service in SERVICES:
            assert services.unused(service, METRICS) == {name for name in METRICS if (service, name) not in recent}


def test_a_tenant_that_invents_services_only_displaces_its_own() -> None:
    services = RunningServices(Clock())
    invented = [Workload("lab", "Forged", str(number)) for number in range(MAX_REMEMBERED)]
    for service in (*SERVICES, *invented):
        use = Use("pod", frozenset({"cpu"}), service)
        services.update(None, use)
        services.update(use, None)

    assert [services.unused(service, ["cpu"]) for service in SERVICES] == [set(), {"cpu"}]


def test_namespaces_that_have_been_quiet_for_half_an_hour_take_no_memory() -> None:
    clock = Clock()
    services = RunningServices(clock)
    for namespace in ("deleted-long-ago", "still-in-use"):
        clock.now += MEMORY_SECONDS
        use = Use("pod", frozenset({"cpu"}), Workload(namespace, "Deployment", "web"))
        services.update(None, use)
        services.update(use, None)

    # A pickle contains everything that the object still refers to.
    assert b"still-in-use" in pickle.dumps(services)
    assert b"deleted-long-ago" not in pickle.dumps(services)
