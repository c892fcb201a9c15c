"""Random changes to shoots, for comparing a QuotaReview with the result of the real request.

Some quotas, limits and ShootLimitRanges change from time to time, some shoots are being deleted.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from typing import Final

from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot, a_worker, an_object

NAMESPACE: Final = "garden-dev"
QUOTA_NAMESPACE: Final = "garden-trial"

WORLD: Final = (
    a_profile(),
    a_quota(name="account", metrics={"cpu": "60", "memory": "400Gi", "storage.standard": "900Gi"}),
    a_quota(name="strict", metrics={"cpus": "30", "gpu": "0"}, days=7)
    | {"spec": {"scope": "secret", "metrics": {"cpus": "30"}, "machineTypes": ["small", "large"]}},
    a_quota(name="project", scope="project", metrics={"cpu": "40", "shoots": "6"}),
    a_binding(name="binding", quotas=["account", "project"]),
    a_binding(name="strict", quotas=["strict", "project"]),
    a_binding(name="free"),
)

FINALIZER: Final = "example.com/hold"


class Cases:
    """`random` decides everything, so that a seed reproduces a run."""

    def __init__(self, random: Random, names: Sequence[str]) -> None:
        self.random = random
        self._names = names
        # Mostly the same one for a name, since it is immutable.
        self._bindings = {name: random.choice(["binding", "binding", "strict"]) for name in names}

    def shoot(self) -> Object:
        chance = self.random
        name = chance.choice(self._names)
        shoot = a_shoot(
            name=name,
            binding=chance.choices([self._bindings[name], "free", "missing"], [20, 1, 1])[0],
            workers=[self._worker(number) for number in range(chance.choice([1, 1, 2, 3]))],
            nginx=chance.random() < 0.2,
        )
        if chance.random() < 0.3:
            shoot["metadata"]["finalizers"] = [FINALIZER]
        return shoot

    def _worker(self, number: int) -> Object:
        chance = self.random
        most = chance.choice([0, 1, 1, 2, 3, 5, 8, 13])
        machine = chance.choices(["small", "large", "gpu", "unknown"], [20, 10, 3, 1])[0]
        worker = a_worker(
            name=f"group-{number}",
            machine=machine,
            maximum=most,
            minimum=chance.randint(0, most),
            size=chance.choice(["10Gi", "40Gi"]),
        )
        if chance.random() < 0.1:
            del worker["autoScalerMin"]
        return worker

    def limit_range(self) -> Object:
        chance = self.random
        worker = {
            "type": "Worker",
            "min": {"machines": str(chance.randint(0, 2))},
            "max": chance.choice([{"machines": "6"}, {"cpu": "16"}, {"machines": "9"}]),
        }
        if chance.random() < 0.4:
            worker["maxLimitRequestRatio"] = {"machines": "3"}
        shoot = {"type": "Shoot", "max": {"cpu": str(chance.randint(10, 40))}}
        spec = {"limits": [worker, shoot][: chance.randint(1, 2)]}
        return an_object("ShootLimitRange", name="range", namespace=NAMESPACE, spec=spec)

    async def disturb(self, api: Api) -> None:
        """Now and then, change a limit, delete a shoot, or replace the limit range."""
        chance = self.random
        if chance.random() < 0.1:
            name, metric = chance.choice([("account", "cpu"), ("strict", "cpus"), ("project", "cpu")])
            patch = {"spec": {"metrics": {metric: str(chance.randint(10, 60))}}}
            assert (await api.patch("Quota", QUOTA_NAMESPACE, name, patch)).status == 200
        if chance.random() < 0.25:
            await api.delete("Shoot", NAMESPACE, chance.choice(self._names))
        if chance.random() < 0.15:
            await api.delete("ShootLimitRange", NAMESPACE, "range")
            if chance.random() < 0.6:
                await api.have(self.limit_range())


async def review(api: Api, shoot: Object) -> Object:
    question = an_object("QuotaReview", name="", namespace=NAMESPACE, spec={"shoot": shoot})
    del question["metadata"]["name"]
    answer = await api.create(question)
    assert answer.status == 201, answer
    status: Object = answer.body["status"]
    return status


async def write(api: Api, shoot: Object, *, dry_run: bool) -> Answer:
    """Create the shoot or, if the name exists, update it."""
    name = shoot["metadata"]["name"]
    current = await api.get("Shoot", NAMESPACE, name)
    if current.status == 404:
        return await api.create(shoot, dry_run=dry_run)
    version = current.body["metadata"]["resourceVersion"]
    metadata = {**shoot["metadata"], "resourceVersion": version}
    return await api.update({**shoot, "metadata": metadata}, dry_run=dry_run)


def with_machines(shoot: Object, group: int, machines: int) -> Object:
    spec = shoot["spec"]
    cloud = shoot["spec"]["cloud"]
    workers = [dict(worker) for worker in cloud["aws"]["workers"]]
    workers[group]["autoScalerMax"] = machines
    aws = {**cloud["aws"], "workers": workers}
    return {**shoot, "spec": {**spec, "cloud": {**cloud, "aws": aws}}}


def check_verdict(status: Object, answer: Answer) -> None:
    """`answer` is the response to the real request, or to its dry run."""
    assert status["allowed"] == (answer.status in (200, 201)), (status, answer)
    if not status["allowed"]:
        assert status["reason"] == answer.message
        assert status.get("causes") == answer.body.get("details", {}).get("causes")


@dataclass(frozen=True, slots=True)
class Trial:
    """The dry run of a shoot with another number of machines in one group."""

    group: int
    machines: int
    admitted: bool
    answer: Answer

    def check(self) -> None:
        assert (self.answer.status in (200, 201)) == self.admitted, self


async def try_largest(api: Api, shoot: Object, status: Object) -> list[Trial]:
    """Tests whether the largest number of machines is admitted, and the next one is refused.

    If there is no largest number, it tests whether a few sample numbers are refused.
    """
    trials = []
    for group, worker in enumerate(status.get("workers", ())):
        largest = worker.get("largestAutoScalerMax")
        asked = shoot["spec"]["cloud"]["aws"]["workers"][group]
        if largest is None:
            numbers = {0, 1, 4, asked["autoScalerMax"], asked.get("autoScalerMin", 0)}
            expected = dict.fromkeys(sorted(numbers), False)
        else:
            expected = {largest: True, largest + 1: False}
        for machines, admitted in expected.items():
            answer = await write(api, with_machines(shoot, group, machines), dry_run=True)
            trials.append(Trial(group, machines, admitted, answer))
    return trials
