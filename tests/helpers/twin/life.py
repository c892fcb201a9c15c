"""The operations that make up a team's random life.

Each operation finds the namespaces settled, and leaves no workload that lacks pods. So only one workload at a time
competes for quota, and the outcome doesn't depend on which controller is faster. Choices depend only on the seed and
on settled states, so a seed always gives the same life.
"""

import random
from concurrent.futures import ThreadPoolExecutor
from itertools import count

from tests.helpers.clients.api import Object
from tests.helpers.twin.objects import (
    CPU,
    DEFAULT_CPU,
    LIMITS,
    MAX_CLAIMS,
    STORAGE,
    VOLUMES,
    a_growing_claim,
    a_sized,
    a_volume_for,
    containers,
)
from tests.helpers.twin.replicas import Replica
from tests.helpers.twin.snapshot import cpu_of, name_of, size_of, workload_of
from tests.helpers.twin.twins import Twins

_SIZES = (100, DEFAULT_CPU, DEFAULT_CPU, 700, 1100)
_ENDINGS = ("Succeeded", "Failed", "Deleted")
_STEPS = 6


class Life:
    """Applies random operations to both namespaces."""

    def __init__(self, twins: Twins, seed: int) -> None:
        self._twins = twins
        self._random = random.Random(seed)
        self._serial = count()

    async def run_round(self) -> None:
        """Runs every operation once, in a random order."""
        operations = [
            self.create_pods,
            self.resize_pod,
            self.run_steps,
            self.pile_up_finished_pods,
            self.scale_deployment,
            self.roll_deployment,
            self.run_job,
            self.create_volume,
            self.grow_volume,
            self.restart_server,
            self.restart_meter,
            self.remove_something,
        ]
        self._random.shuffle(operations)
        for operation in operations:
            print(operation.__name__, self._twins.state.usage)  # noqa: T201 -- pytest shows it if the test has failed
            await operation()
            await self._twins.settle()

    async def create_pods(self) -> None:
        await self._create_pod(self._twins.state.remaining(CPU) + 1)
        for cpu in (DEFAULT_CPU, self._random.choice(_SIZES)):
            await self._twins.settle()
            await self._create_pod(cpu)

    async def start_and_end_pods(self) -> None:
        """Asks for a pod that doesn't fit, and runs two that do. This is short enough for a cluster that is slow."""
        twins = self._twins
        await self._make_room(2, pods=2)
        await self._create_pod(twins.state.remaining(CPU) + 1)
        names = [await self._create_pod(1) for _ in range(2)]
        await twins.settle()
        for name, ending in zip(names, ("Succeeded", "Deleted"), strict=True):
            await twins.end_pod(name, ending)
        await twins.settle()

    async def resize_pod(self) -> None:
        """Resizes a running pod to just above the limit, to the limit, and then to a random size."""
        twins = self._twins
        if not twins.state.pods_of(""):
            await self._make_room(DEFAULT_CPU)
            await self._create_pod(DEFAULT_CPU)
            await twins.settle()
        pod = self._random.choice(twins.state.pods_of(""))
        largest = cpu_of(pod) + twins.state.remaining(CPU)
        for cpu in (largest + 1, largest, self._random.choice(_SIZES)):
            container = {"name": "main", "resources": {"requests": {"cpu": f"{cpu}m"}}}
            await twins.ask("PATCH", f"pods/{name_of(pod)}/resize", {"spec": {"containers": [container]}})
            await twins.settle()

    async def run_steps(self) -> None:
        """Runs a pipeline whose steps each need all the remaining CPU, and follow each other without a pause."""
        await self._make_room(1)
        cpu = self._twins.state.remaining(CPU)
        name = await self._create_pod(cpu)
        compared = 0
        for _ in range(_STEPS):
            await self._twins.settle()
            step = a_sized("Pod", self._name("step"), cpu)
            compared += await self._twins.replace_pod(name, self._random.choice(_ENDINGS), step)
            name = name_of(step)
        await self._twins.end_pod(name, "Succeeded")
        assert compared >= _STEPS / 2, "most steps were refused after the webhook had waited in vain"

    async def pile_up_finished_pods(self) -> None:
        """Lets pods finish and stay, until a pod has been admitted among more of them than the bound on claims."""
        twins = self._twins
        await self._make_room(LIMITS["pods"], pods=4)
        finished = 0
        while finished <= MAX_CLAIMS:
            finished = len(twins.state.pods) - len(twins.state.active_pods)
            for _ in range(twins.state.remaining("pods")):
                await twins.end_pod(await self._create_pod(1), self._random.choice(("Succeeded", "Failed")))
            await twins.settle()

    async def scale_deployment(self) -> None:
        """Scales a Deployment beyond the limits, and then to a random size."""
        name = await self._choose_deployment()
        await self._scale(name, LIMITS["pods"] + 1)
        await self._scale(name, self._random.randint(0, 5))
        await self._stop_competing(name)

    async def roll_deployment(self) -> None:
        """Rolls out pods of a random size. If the rollout gets stuck, it then gives up the old pods."""
        name = await self._choose_deployment()
        surge, unavailable = self._random.choice(((1, 0), (0, 1), (2, 1)))
        pod = {"containers": [*containers(self._random.choice(_SIZES), self._name("image")), {"$patch": "replace"}]}
        await self._update(name, {"template": {"spec": pod}, "strategy": _rolling(surge, unavailable)})
        await self._update(name, {"strategy": _rolling(surge, LIMITS["pods"])})
        await self._stop_competing(name)

    async def run_job(self) -> None:
        """Runs a Job to its end, with as many pods at a time as it gets. Its pods stay."""
        twins = self._twins
        name = self._name("batch")
        cpu = self._random.choice(_SIZES)
        parallelism = self._random.randint(2, 4)
        await self._make_room(cpu)
        await twins.must("POST", "jobs", a_sized("Job", name, cpu, parallelism, completions=parallelism + 1))
        await twins.settle()
        while twins.state.pods_of(name):
            for side in twins.sides:
                for pod in side.state.pods_of(name):
                    await side.must("PATCH", f"pods/{name_of(pod)}/status", {"status": {"phase": "Succeeded"}})
            await twins.settle()

    async def create_volume(self) -> None:
        for size in (self._twins.state.remaining(STORAGE) + 1, self._random.randint(1, 10)):
            name = self._name("data")
            if await self._twins.ask("POST", VOLUMES, a_growing_claim(name, size)):
                for side in self._twins.sides:
                    volume = a_volume_for(await side.must("GET", f"{VOLUMES}/{name}"))
                    assert (await side.api.request("POST", "/api/v1/persistentvolumes", volume)).status == 201

    async def grow_volume(self) -> None:
        """Expands a bound volume to just above the limit, and then by less. If no storage remains, it is deleted."""
        twins = self._twins
        if not twins.state.volumes:
            await self.create_volume()
            await twins.settle()
        volume = self._random.choice(twins.state.volumes)
        path = f"{VOLUMES}/{name_of(volume)}"
        remaining = twins.state.remaining(STORAGE)
        for more in (remaining + 1, self._random.choice((1, 2, remaining))):
            resources = {"requests": {"storage": f"{size_of(volume) + more}Gi"}}
            await twins.ask("PATCH", path, {"spec": {"resources": resources}})
        await twins.settle()
        if not twins.state.remaining(STORAGE):
            await twins.must("DELETE", path)

    async def restart_server(self) -> None:
        await self._restart(self._random.choice(self._twins.installation.servers))

    async def restart_meter(self) -> None:
        await self._restart(self._random.choice(self._twins.installation.meters))

    async def remove_something(self) -> None:
        """Ends a bare pod or deletes a Deployment, if there is one."""
        state = self._twins.state
        if not (names := sorted({workload_of(pod) or name_of(pod) for pod in state.active_pods})):
            return
        name = self._random.choice(names)
        if state.pods_of(name):
            await self._twins.must("DELETE", f"deployments/{name}", {"propagationPolicy": "Foreground"})
        else:
            await self._twins.end_pod(name, self._random.choice(_ENDINGS))

    async def _restart(self, replica: Replica) -> None:
        """Creates and deletes pods while a replica restarts. Their number varies, so they use no random numbers."""
        twins = self._twins
        await self._make_room(1)
        prefix = self._name("meanwhile")
        names = (f"{prefix}-{number}" for number in count())
        with ThreadPoolExecutor() as threads:
            restart = threads.submit(replica.restart)
            while not restart.done():
                remaining = twins.state.remaining(CPU)
                for cpu in (remaining + 1, remaining):
                    name = next(names)
                    if await twins.ask("POST", "pods", a_sized("Pod", name, cpu)):
                        await twins.end_pod(name, "Deleted")
                await twins.settle()
        restart.result()

    async def _create_pod(self, cpu: int) -> str:
        """Tries to create a bare pod, and returns its name."""
        name = self._name("pod")
        await self._twins.ask("POST", "pods", a_sized("Pod", name, cpu))
        return name

    async def _make_room(self, cpu: int, *, pods: int = 1) -> None:
        while self._twins.state.remaining(CPU) < cpu or self._twins.state.remaining("pods") < pods:
            await self.remove_something()
            await self._twins.settle()

    async def _choose_deployment(self) -> str:
        """Returns the name of a Deployment that has pods. It may be a new one."""
        state = self._twins.state
        running = [name for name in map(name_of, state.deployments) if state.pods_of(name)]
        if running and self._random.random() < 0.7:
            return self._random.choice(running)
        name = self._name("web")
        cpu = self._random.choice(_SIZES)
        await self._make_room(cpu)
        await self._twins.must("POST", "deployments", a_sized("Deployment", name, cpu, self._random.randint(2, 4)))
        await self._twins.settle()
        await self._stop_competing(name)
        return name

    async def _stop_competing(self, deployment: str) -> None:
        await self._scale(deployment, len(self._twins.state.pods_of(deployment)))

    async def _scale(self, deployment: str, replicas: int) -> None:
        await self._update(deployment, {"replicas": replicas})

    async def _update(self, deployment: str, spec: Object) -> None:
        await self._twins.must("PATCH", f"deployments/{deployment}", {"spec": spec})
        await self._twins.settle()

    def _name(self, prefix: str) -> str:
        return f"{prefix}-{next(self._serial)}"


def _rolling(surge: int, unavailable: int) -> Object:
    return {"rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}}
