from admission.shoots.prices.demand import forbidden_machine_types, is_reduction, same_demand
from tests.helpers.objects.admission_examples import a_worker, shoot_with


def test_demand_is_the_same_whatever_else_of_a_worker_changes() -> None:
    old = shoot_with(a_worker("a"), a_worker("b", machineType="p2.xlarge"))
    new = shoot_with(a_worker("b", machineType="p2.xlarge", labels={"x": "y"}), a_worker("a", autoScalerMin=0))
    assert same_demand(new, old)


def test_demand_is_the_same_when_a_pool_is_renamed() -> None:
    assert same_demand(shoot_with(a_worker("new")), shoot_with(a_worker("old")))


def test_demand_is_the_same_when_a_size_is_written_otherwise() -> None:
    old = shoot_with(a_worker())
    new = shoot_with(a_worker(volumeSize="20480Mi"))
    assert same_demand(new, old)


def test_demand_differs_by_machines_types_volumes_and_the_addon() -> None:
    old = shoot_with(a_worker())
    assert not same_demand(shoot_with(a_worker(autoScalerMax=3)), old)
    assert not same_demand(shoot_with(a_worker(machineType="m4.xlarge")), old)
    assert not same_demand(shoot_with(a_worker(volumeType="io1")), old)
    assert not same_demand(shoot_with(a_worker(volumeSize="30Gi")), old)
    assert not same_demand(shoot_with(a_worker(), nginx=True), old)


def test_an_empty_pool_of_another_type_is_another_demand() -> None:
    old = shoot_with(a_worker())
    assert not same_demand(shoot_with(a_worker(), a_worker("b", machineType="x", autoScalerMax=0)), old)


def test_fewer_machines_and_smaller_disks_are_a_reduction() -> None:
    old = shoot_with(a_worker(autoScalerMax=4), a_worker("b"))
    assert is_reduction(shoot_with(a_worker(autoScalerMax=2, volumeSize="10Gi")), old)


def test_nothing_changed_is_a_reduction() -> None:
    assert is_reduction(shoot_with(a_worker()), shoot_with(a_worker()))


def test_a_renamed_pool_that_shrinks_is_a_reduction() -> None:
    old = shoot_with(a_worker("old", autoScalerMax=4))
    assert is_reduction(shoot_with(a_worker("new", autoScalerMax=3)), old)


def test_an_increase_anywhere_is_no_reduction() -> None:
    old = shoot_with(a_worker(autoScalerMax=4), a_worker("b", machineType="p2.xlarge"))
    fewer = a_worker(autoScalerMax=1)
    assert not is_reduction(shoot_with(fewer, a_worker("b", machineType="p2.xlarge", autoScalerMax=3)), old)
    assert not is_reduction(shoot_with(fewer, nginx=True), old)
    assert not is_reduction(shoot_with(a_worker(autoScalerMax=1, volumeSize="200Gi")), old)


def test_a_type_that_was_not_there_is_no_reduction() -> None:
    old = shoot_with(a_worker(autoScalerMax=4))
    assert not is_reduction(shoot_with(a_worker(machineType="m4.xlarge", autoScalerMax=1)), old)
    assert not is_reduction(shoot_with(a_worker(machineType="m4.xlarge", autoScalerMax=0)), old)


def test_machine_types_off_the_list_are_found_by_worker_group() -> None:
    shoot = shoot_with(a_worker(), a_worker("b", machineType="p2.xlarge"))
    (pool,) = forbidden_machine_types(shoot, None, {"m4.large"})
    assert (pool.name, pool.machine_type) == ("b", "p2.xlarge")


def test_a_pool_off_the_list_may_stay_and_shrink() -> None:
    old = shoot_with(a_worker(autoScalerMax=4))
    assert not forbidden_machine_types(shoot_with(a_worker(autoScalerMax=4)), old, {"other"})
    assert not forbidden_machine_types(shoot_with(a_worker(autoScalerMax=3)), old, {"other"})


def test_a_pool_off_the_list_may_not_grow_or_be_renamed() -> None:
    old = shoot_with(a_worker(autoScalerMax=4))
    assert forbidden_machine_types(shoot_with(a_worker(autoScalerMax=5)), old, {"other"})
    assert forbidden_machine_types(shoot_with(a_worker("new", autoScalerMax=1)), old, {"other"})


def test_an_empty_list_allows_no_type() -> None:
    assert forbidden_machine_types(shoot_with(a_worker()), None, ())
