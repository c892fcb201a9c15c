"""A running cluster only changes as its user asks, whatever happens to the limit ranges of its namespace."""

import asyncio
from collections.abc import Sequence
from copy import deepcopy
from dataclasses import replace
from typing import Any

from hypothesis import example, given
from hypothesis import strategies as st

from admission.chain import Chain
from admission.plugins.gardener.limit_ranger import LimitRanger
from apis.garden.v1beta1.gardener.shoot import SHOOT
from apis.garden.v1beta1.gardener.workers import workers_of
from apis.meta.encoding.codec import Decoded, encode
from apis.meta.errors import StatusError
from apis.meta.patch.patches import parse_merge_patch
from apis.meta.patch.strategic_merge import parse_strategic_merge_patch
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions
from quotaapi.apiserver.registry.store import Store
from quotaapi.quotaserver.lookups import NewestRecords
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.world import World, a_world
from tests.helpers.objects.builders import (
    MACHINES,
    VOLUMES,
    a_binding,
    a_profile,
    a_quota,
    a_shoot,
    a_worker,
    an_object,
)

PROJECT = "garden-dev"
MIN = "autoScalerMin"
MAX = "autoScalerMax"
MAX_CPUS = 60

Step = tuple[Any, ...]
Groups = dict[str, Object]


class Project:
    """A project with one Shoot, whose updates pass LimitRanger and quota admission."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.ranges: set[str] = set()
        context = world.leader()
        newest = NewestRecords(context.reader, context.transactor)
        plugin = LimitRanger(newest, newest, newest)
        chain = Chain([plugin], [plugin])
        self._shoots = Store(replace(context.stores["shoots"].options, mutate=chain.mutate, validate=chain.validate))

    async def set_range(self, name: str, spec: Object | None) -> None:
        if name in self.ranges:
            await self.world.delete("shootlimitranges", PROJECT, name)
            self.ranges.remove(name)
        if spec is not None:
            await self.world.have(an_object("ShootLimitRange", name=name, namespace=PROJECT, spec=deepcopy(spec)))
            self.ranges.add(name)
        await self.world.registry.reader.current_version()

    async def groups(self) -> Groups:
        shoot = (await self._shoots.get(PROJECT, "shoot")).object()
        return {worker["name"]: worker for _, worker in workers_of(shoot)}

    async def send(self, client: str, groups: Groups) -> None:
        file = a_shoot(workers=[{"name": name, **fields} for name, fields in groups.items()])
        target = (USER, PROJECT, "shoot")
        if client == "apply":
            await self._shoots.apply(*target, Decoded(file), WriteOptions(field_manager="flux", force=True))
        elif client == "replace":
            version = (await self._shoots.get(PROJECT, "shoot")).resource_version
            file["metadata"]["resourceVersion"] = str(version)
            await self._shoots.update(*target, Decoded(file), WriteOptions())
        else:
            body = encode(file)
            patch = parse_merge_patch(body) if client == "merge" else parse_strategic_merge_patch(body, SHOOT)
            await self._shoots.patch(*target, patch.apply, WriteOptions())

    async def assert_usage_is_exact(self) -> None:
        groups = (await self.groups()).values()
        cpus = sum(int(MACHINES[group["machineType"]]["cpu"]) * group[MAX] for group in groups)
        quota = await self.world.registry.served["quotas"].get("garden-trial", "quota")
        assert quota.object()["status"]["used"]["cpu"] == str(cpus)
        assert cpus <= MAX_CPUS


def expected(before: Object, sent: Object, *, has_ranges: bool) -> Object:
    """Returns an existing group after an update, by the rules in docs/gardener/reference.md."""
    group = before | sent
    if group[MIN] > group[MAX]:
        looks_defaulted = has_ranges and group[MIN] == before[MIN] == before[MAX]
        if MAX not in sent:
            group[MAX] = group[MIN]
        elif MIN not in sent or looks_defaulted:
            group[MIN] = group[MAX]
    return group


async def update(project: Project, client: str, sent: Groups) -> None:
    before = await project.groups()
    has_ranges = bool(project.ranges)
    wanted = {name: expected(before[name], sent[name], has_ranges=has_ranges) for name in before.keys() & sent.keys()}
    has_new_groups = wanted.keys() != sent.keys()
    # A strategic patch doesn't show which numbers it omits, so they needn't give way.
    numbers = [before[name] | sent[name] for name in wanted] if client == "strategic" else wanted.values()
    is_valid = not has_new_groups and all(group[MIN] <= group[MAX] for group in numbers)
    try:
        await project.send(client, sent)
    except StatusError as refusal:
        if is_valid and (refusal.code != 403 or wanted == before):
            raise
        assert await project.groups() == before
        return
    after = await project.groups()
    assert {name: after[name] for name in wanted} == wanted


async def play(steps: Sequence[Step]) -> None:
    async with a_world() as world:
        await world.create_namespace(PROJECT, "")
        shoot = a_shoot(workers=[a_worker(name="a", minimum=3, maximum=3)])
        await world.have(a_profile(), a_quota(metrics={"cpu": str(MAX_CPUS)}), a_binding(quotas=["quota"]), shoot)
        project = Project(world)
        for step in steps:
            match step:
                case "range", name, spec:
                    await project.set_range(name, spec)
                case "update", client, sent:
                    await update(project, client, sent)
            await project.assert_usage_is_exact()


def a_range(machine: str, volume: str, size: str, setting: str, machines: int) -> Object:
    sizes = {"type": "Machine", "default": {f"storage.{VOLUMES[volume]}": size}}
    limits = [sizes, {"type": "Worker", setting: {"machines": str(machines)}}]
    return {"defaultMachineType": machine, "defaultVolumeType": volume, "limits": limits}


NUMBERS = st.integers(1, 8)
MACHINE_TYPES = st.sampled_from(sorted(MACHINES))
VOLUME_TYPES = st.sampled_from(sorted(VOLUMES))
SIZES = st.sampled_from(["10Gi", "20Gi", "100Gi"])
SETTINGS = st.sampled_from(["max", "default", "defaultRequest", "min"])
RANGES = st.builds(a_range, MACHINE_TYPES, VOLUME_TYPES, SIZES, SETTINGS, NUMBERS)
FIELDS = {"machineType": MACHINE_TYPES, "volumeType": VOLUME_TYPES, "volumeSize": SIZES, MIN: NUMBERS, MAX: NUMBERS}
GROUPS = st.dictionaries(st.sampled_from("ab"), st.fixed_dictionaries({}, optional=FIELDS), min_size=1)
STEPS = st.one_of(
    st.tuples(st.just("range"), st.sampled_from(["one", "two"]), st.none() | RANGES),
    st.tuples(st.just("update"), st.sampled_from(["apply", "replace", "merge", "strategic"]), GROUPS),
)


@given(st.lists(STEPS, min_size=10, max_size=30))
@example([("range", "one", a_range("gpu", "io1", "20Gi", "max", 8)), ("update", "replace", {"a": {}})])
@example([("update", "replace", {"a": {MAX: 2}}), ("update", "apply", {"a": {MIN: 5}})])
def test_an_update_only_changes_the_fields_that_it_gives(steps: Sequence[Step]) -> None:
    asyncio.run(play(steps))
