"""The admission chain calls its plugins in order, stops at a refusal, and measures each call."""

import pytest

from admission.attributes import Attributes
from admission.chain import Chain
from apis.meta.errors import StatusError
from tests.helpers.monitoring.metrics import bucket_bounds
from tests.helpers.objects.admission_examples import a_binding, creating, shoot_with, updating
from tests.helpers.status_errors import raises_status


class Saying:
    def __init__(self, said: list[str], name: str, refusal: StatusError | None = None) -> None:
        self.said = said
        self.name = name
        self.refusal = refusal

    async def admit(self, attributes: Attributes) -> None:
        self.said.append(self.name)
        if self.refusal:
            raise self.refusal

    validate = admit


async def test_a_plugin_is_only_called_for_the_kinds_that_it_handles() -> None:
    class OfShoots(Saying):
        def handles(self, resource, operation) -> bool:
            return (resource.plural, operation) == ("shoots", "CREATE")

    said: list[str] = []
    chain = Chain(validating=[OfShoots(said, "shoots"), Saying(said, "all")])
    await chain.validate(creating(a_binding()))
    await chain.validate(creating(shoot_with()))
    assert said == ["all", "shoots", "all"]


async def test_plugins_run_in_their_order() -> None:
    said: list[str] = []
    chain = Chain([Saying(said, "a"), Saying(said, "b")], [Saying(said, "c")])
    await chain.mutate(creating(shoot_with()))
    await chain.validate(creating(shoot_with()))
    assert said == ["a", "b", "c"]


async def test_the_first_refusal_ends_the_chain() -> None:
    said: list[str] = []
    refusal = StatusError(403, "Forbidden", "no")
    chain = Chain(validating=[Saying(said, "a", refusal), Saying(said, "b")])
    with pytest.raises(StatusError) as caught:
        await chain.validate(creating(shoot_with()))
    assert caught.value is refusal
    assert said == ["a"]


async def test_the_duration_of_each_plugin_is_measured_by_operation_and_outcome(counted) -> None:
    refusal = StatusError(403, "Forbidden", "no")
    chain = Chain([Saying([], "a")], [Saying([], "b"), Saying([], "c", refusal)])
    await chain.mutate(creating(shoot_with()))
    for _ in range(2):
        with raises_status(403):
            await chain.validate(updating(shoot_with(), shoot_with()))

    assert counted.by_labels("apiserver_admission_step_admission_duration_seconds_count") == {
        ("admit", "CREATE", "false"): 1,
        ("validate", "UPDATE", "true"): 2,
    }
    assert counted.by_labels("apiserver_admission_controller_admission_duration_seconds_count") == {
        ("Saying", "admit", "CREATE", "false"): 1,
        ("Saying", "validate", "UPDATE", "false"): 2,
        ("Saying", "validate", "UPDATE", "true"): 2,
    }


async def test_durations_have_the_same_buckets_as_in_kube_apiserver() -> None:
    await Chain(validating=[Saying([], "a")]).validate(creating(a_binding()))

    assert bucket_bounds("apiserver_admission_step_admission_duration_seconds") == [0.005, 0.025, 0.1, 0.5, 1, 2.5]
