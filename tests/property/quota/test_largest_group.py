"""The largest worker group is admitted, and one more machine is refused."""

from collections.abc import Iterator

from hypothesis import given
from hypothesis import strategies as st

from admission.quota.ledgers.balances import Balances
from admission.quota.model.view_cache import ViewCache
from admission.quota.write_rules.charged_change import ChargedChange
from admission.shoots.kind import SHOOT_KIND
from admission.shoots.largest_group import ReviewedShoot, WorkerGroup
from apis.garden.storage_keys import namespace_ledger_key
from apis.garden.v1beta1.gardener.workers import MAX_MACHINES
from apis.meta.errors import StatusError
from apis.meta.values import Object
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects import builders


def a_group(name: str) -> st.SearchStrategy[Object]:
    return st.builds(
        lambda machine, most, least, size: builders.a_worker(
            name=name, machine=machine, maximum=max(most, least), minimum=least, size=size
        ),
        machine=st.sampled_from(["small", "large", "gpu"]),
        most=st.integers(0, 8),
        least=st.integers(0, 3),
        size=st.sampled_from(["10Gi", "30Gi"]),
    )


def shoots() -> st.SearchStrategy[Object]:
    workers = st.integers(1, 3).flatmap(
        lambda count: st.tuples(*(a_group(f"group-{number}") for number in range(count)))
    )
    return st.builds(lambda workers: builders.a_shoot(workers=workers), workers)


def limits(*metrics: str) -> st.SearchStrategy[dict[str, str]]:
    return st.fixed_dictionaries({}, optional={metric: st.integers(0, 60).map(str) for metric in metrics})


def profile(cpus: int, *, with_gpu: bool = True) -> Object:
    machines = {**builders.MACHINES, "small": {"cpu": str(cpus), "gpu": "0", "memory": "8Gi"}}
    if not with_gpu:
        del machines["gpu"]
    return builders.a_profile(machines=machines)


def with_limits(simulator: QuotaSimulator, name: str, metrics: dict[str, str]) -> None:
    scope = "secret" if name == "account" else "project"
    quota = builders.a_quota(name=name, scope=scope)
    quota["spec"]["metrics"] = metrics
    simulator.put(quota)


def groups(simulator: QuotaSimulator, shoot: Object) -> Iterator[WorkerGroup]:
    write = simulator.write(simulator.key_of(shoot), shoot)
    change = ChargedChange(write, SHOOT_KIND, ViewCache())
    change.path.resolution = simulator.resolution(change.path.namespace)
    ledger = namespace_ledger_key(change.path.namespace)
    known = {key: simulator.snapshot(key) for key in (*simulator.records, ledger)}
    keys = change.path.required_keys(known).keys
    balances = Balances(simulator.snapshots((*keys, write.key)), ViewCache(), simulator.dependencies)
    judgement = change.judge(balances)
    allowed = judgement.refusal is None
    old = write.attributes.old
    reviewed = ReviewedShoot(shoot, old, allowed, change, balances, judgement, None, ())
    for index in range(len(shoot["spec"]["cloud"]["aws"]["workers"])):
        yield WorkerGroup(reviewed, index)


def is_admitted(simulator: QuotaSimulator, shoot: Object) -> bool:
    try:
        simulator.put(shoot, dry_run=True)
    except StatusError:
        return False
    return True


@given(
    account=limits("cpu", "gpu", "machines"),
    per_namespace=limits("cpus", "shoots", "loadbalancer"),
    stored=st.none() | shoots(),
    shoot=shoots(),
    lowered=st.none() | limits("cpu", "gpu"),
    repriced=st.none() | st.tuples(st.integers(1, 5), st.booleans()),
)
def test_the_largest_group_is_admitted_and_one_more_machine_is_refused(
    account: dict[str, str],
    per_namespace: dict[str, str],
    stored: Object | None,
    shoot: Object,
    lowered: dict[str, str] | None,
    repriced: tuple[int, bool] | None,
) -> None:
    """Also for updates, after limits were lowered, and before a shoot is charged by new prices."""
    simulator = QuotaSimulator()
    simulator.put(profile(2))
    with_limits(simulator, "account", {})
    with_limits(simulator, "project", {})
    simulator.put(builders.a_binding(quotas=["account", "project"]))
    if stored is not None:
        simulator.put(stored)
    for name, metrics in (("account", lowered or account), ("project", per_namespace)):
        with_limits(simulator, name, metrics)
    if repriced is not None:
        simulator.put(profile(repriced[0], with_gpu=repriced[1]))
    try:
        found = list(groups(simulator, shoot))
    except StatusError:
        return  # it cannot be charged at all

    for group in found:
        largest = list(group.largest())[-1]
        if largest is None:
            assert not is_admitted(simulator, shoot)
            continue
        assert is_admitted(simulator, group.shoot_with(largest))
        if largest < MAX_MACHINES:
            assert not is_admitted(simulator, group.shoot_with(largest + 1))
