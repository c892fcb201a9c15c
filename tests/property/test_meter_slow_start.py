"""Slow start lets Kubernetes' controllers through, and bounds the quota that a refused one can reserve."""

import math

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apis.kubernetes.workloads import Workload, workload_of
from apis.meta.types.units import Nanos
from quotaapi.meter.workloads.slow_start import PendingCreate, Shape, SlowStart, shape_of
from tests.helpers.objects.builders import a_pod

SECONDS = 45.0
SHAPE = Shape(0)
WEB = Workload("shop", "ReplicaSet", "web")


@given(st.integers(1, 300), st.integers(1, 3), st.randoms())
def test_batches_that_double_never_wait_at_any_replica(wanted, replicas, random) -> None:
    meters = [SlowStart(SECONDS) for _ in range(replicas)]
    created = 0
    while created < wanted:
        batch = [f"pod-{n}" for n in range(created, min(2 * created + 1, wanted))]
        for name in batch:
            meter = random.choice(meters)
            assert meter.begin(WEB, name, SHAPE, 0) is None
            meter.admitted(WEB, name, 0)
        for name in batch:
            for meter in meters:
                meter.record_stored(WEB, name, 0)
        created += len(batch)


steps = st.tuples(
    st.sampled_from(["admit", "admit", "refuse", "succeed"]),
    st.sampled_from([WEB, Workload("shop", "Job", "batch"), Workload("other", "ReplicaSet", "web")]),
    st.sampled_from("abcdABC"),
    st.sampled_from([0, 0, 0, 1, 20, 45]),
)


@given(st.lists(steps, max_size=60))
def test_a_workload_has_one_create_pending_and_one_for_each_recent_landing(history) -> None:
    slow_start = SlowStart(SECONDS)
    now = 0.0
    admitted: dict[tuple[Workload, str], float] = {}
    stored: dict[tuple[Workload, str], float] = {}

    def recent(times: dict[tuple[Workload, str], float], of: Workload) -> dict[str, float]:
        return {name: t for (owner, name), t in times.items() if owner == of and now - t < SECONDS}

    for step, workload, name, pause in history:
        now += pause
        if step == "succeed":
            slow_start.record_stored(workload, name, now)
            admitted.pop((workload, name), None)
            stored[workload, name] = now
            continue
        shape = Shape(name.isupper())
        pending = {
            other: since for other, since in recent(admitted, workload).items() if other.isupper() == name.isupper()
        }
        is_allowed = name in pending or len(pending) < 1 + len(recent(stored, workload))

        in_the_way = slow_start.begin(workload, name, shape, now)

        assert (in_the_way is None) == is_allowed
        if in_the_way:
            assert in_the_way.admitted_at == pending[in_the_way.name] == min(pending.values())
        elif step == "admit":
            slow_start.admitted(workload, name, now)
            admitted[workload, name] = now
        else:
            slow_start.refused(workload, name, now)


def test_a_create_has_no_time_to_succeed_until_its_review_has_ended() -> None:
    slow_start = SlowStart(SECONDS)
    slow_start.begin(WEB, "first", SHAPE, 0)

    assert slow_start.begin(WEB, "second", SHAPE, 7) == PendingCreate("first", math.inf, SHAPE)


@pytest.mark.parametrize(
    ("kind", "name", "controller", "owner"),
    [
        ("ReplicaSet", "web-29876543", True, ("shop", "ReplicaSet", "web-29876543")),
        ("Job", "nightly-29876543", True, ("shop", "CronJob", "nightly")),
        ("Job", "train-7", True, ("shop", "Job", "train-7")),
        ("ConfigMap", "settings", False, None),
    ],
)
def test_the_owner_is_the_controller_or_its_cron_job(kind, name, controller, owner) -> None:
    reference = {"kind": kind, "name": name, "controller": controller}

    assert workload_of({"metadata": {"namespace": "shop", "ownerReferences": [reference]}}) == owner


@pytest.mark.parametrize(
    ("metadata", "image", "cpu", "is_alike"),
    [
        ({"name": "web-29876544-1-q2w4z", "labels": {"index": "1"}}, "none", 1, True),
        ({"name": "webq2w4z", "generateName": "web"}, "none", 1, True),
        ({"name": "db-0"}, "none", 1, False),
        ({"name": "web-1"}, "other", 1, False),
        ({"name": "web-1"}, "none", 2, False),
    ],
)
def test_only_retries_have_the_same_shape(metadata, image, cpu, is_alike) -> None:
    first = shape_of(a_pod("web-29876543-0-x7k2p", "shop"), {"requests.cpu": Nanos(1)})
    spec = {"containers": [{"image": image}], "volumes": [{"name": "kube-api-access-b5n8d"}]}

    second = shape_of({"metadata": metadata, "spec": spec}, {"requests.cpu": cpu})

    assert (second == first) == is_alike
