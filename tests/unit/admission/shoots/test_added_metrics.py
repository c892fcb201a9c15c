"""A metric that counts once for each Shoot is enforced as soon as it has an evaluator."""

from collections.abc import Iterator

import pytest

from admission.shoots.kind import SHOOT_KIND
from admission.shoots.limit_ranges.limit_ranges import parse_limit_range
from admission.shoots.limit_ranges.limits import ShootBounds
from admission.shoots.prices.metric_evaluators import MetricEvaluator
from apis.garden.storage_keys import object_key
from apis.meta.types.quantity import NANOS
from apis.meta.values import Object
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.admission_examples import a_range, record_of, updating
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot, a_worker
from tests.helpers.objects.trial_metrics import WORKER_GROUPS, added_metrics
from tests.helpers.status_errors import exceeded_limits, raises_status

GROUPS = WORKER_GROUPS.metric


def with_groups(*sizes: int) -> Object:
    return a_shoot(workers=[a_worker(name=f"w{index}", maximum=size) for index, size in enumerate(sizes)])


def a_simulator(shoot: Object, max_groups: int) -> QuotaSimulator:
    simulator = QuotaSimulator()
    for obj in (a_profile(), a_quota(metrics={GROUPS: str(max_groups)}), a_binding(quotas=["quota"]), shoot):
        simulator.put(obj)
    return simulator


@pytest.fixture(autouse=True)
def worker_groups() -> Iterator[None]:
    with added_metrics(WORKER_GROUPS):
        yield


@pytest.mark.parametrize("sizes", [(2, 2), (2, 1)], ids=["as many machines", "fewer machines"])
def test_splitting_a_group_is_refused_at_the_limit_for_groups(sizes: tuple[int, int]) -> None:
    simulator = a_simulator(with_groups(4), max_groups=1)

    with raises_status(403) as refused:
        simulator.put(with_groups(*sizes))

    assert exceeded_limits(refused.value) == {f"garden-trial/quota[{GROUPS}]": ("1", "1", "1")}


def test_merging_groups_releases_quota_even_above_the_limit() -> None:
    simulator = a_simulator(with_groups(2, 1, 1), max_groups=3)
    quota = object_key("quotas", "garden-trial", "quota")
    simulator.put({**simulator.get(quota), "spec": a_quota(metrics={GROUPS: "1"})["spec"]})

    simulator.put(with_groups(2, 2))

    assert simulator.charge(quota)[GROUPS] == "2"


def test_a_limit_range_checks_a_metric_that_changes_while_the_groups_keep_their_bounds() -> None:
    charged = MetricEvaluator("example.com/charged", per_shoot=lambda demand: demand.pools[0].charged * NANOS)
    limit_range = parse_limit_range(a_range("r", {"type": "Shoot", "max": {charged.metric: "4"}}))
    bounds = ShootBounds([limit_range], record_of(a_profile()), None)
    old = with_groups(4)
    surging = a_shoot(workers=[a_worker(name="w0", maximum=4) | {"maxSurge": 3}])

    with added_metrics(charged):
        assert bounds.allow(old, None)
        assert not bounds.allow(surging, old)


def test_a_metric_may_depend_on_a_field_outside_the_worker_groups() -> None:
    """The profile stands in for a field that is added to `Demand` for a new metric."""
    special = MetricEvaluator("example.com/special", per_shoot=lambda demand: int(demand.profile == "special") * NANOS)
    update = updating(a_shoot(profile="special"), a_shoot())

    assert not SHOOT_KIND.needs_check(update, update.obj)
    with added_metrics(special):
        assert SHOOT_KIND.needs_check(update, update.obj)
