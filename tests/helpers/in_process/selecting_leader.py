"""A leader on an in-memory etcd, for tests of quotas with namespace selectors."""

import asyncio
from collections.abc import Mapping
from itertools import count

from apis.garden.storage_keys import IDLE_SPENDING, object_key
from apis.garden.v1beta1.quotas.quota import ready_condition
from apis.meta.values import Object
from quotaapi.controllers.quotas.namespace_selection import namespace_selection
from tests.helpers.in_process.controllers import reconcile_again
from tests.helpers.in_process.leader_replica import LeaderReplica
from tests.helpers.objects.builders import a_quota, a_shoot

BLUE = {"team": "blue"}
RED = {"team": "red"}


class Platform:
    """A leader whose rounds the test runs. The namespace garden-dev has a binding."""

    def __init__(self, leader: LeaderReplica) -> None:
        self.leader = leader
        self.one = leader.one
        self.namespaces = leader.namespaces
        self._uids = count()
        self._controller = namespace_selection(leader.context(), self.one.resolver, self.namespaces)

    async def round(self) -> None:
        await reconcile_again(self._controller, self.leader.context())

    async def quota(
        self,
        name: str = "team",
        limit: int = 2,
        labels: Mapping[str, str] = BLUE,
        scope: str = "shared",
        parent: str | None = None,
    ) -> None:
        metrics = {"shoots": str(limit)}
        parent = parent and f"garden-trial/{parent}"
        quota = a_quota(name=name, scope=scope, metrics=metrics, selects=labels, parent=parent)
        old = self.stored(name)
        uid = old["metadata"]["uid"] if old else f"quota-{next(self._uids)}"
        quota["metadata"] |= {"uid": uid, "generation": old["metadata"]["generation"] + 1 if old else 1}
        await self.one.put(quota)

    async def fill(self, *names: str, namespace: str = "garden-dev") -> list[bool]:
        return await asyncio.gather(*(self.one.admits(a_shoot(n, namespace=namespace)) for n in names))

    def stored(self, quota: str = "team") -> Object:
        record = self.leader.backend.records.get(object_key("quotas", "garden-trial", quota))
        return record.object() if record is not None else {}

    def used(self, quota: str = "team") -> int:
        return int(self.stored(quota)["status"]["used"]["shoots"])

    def ready(self, quota: str = "team") -> Object:
        return ready_condition(self.stored(quota)) or {}

    def keys(self, part: str) -> list[str]:
        """Returns the keys that contain `part`, except those of past spending."""
        records = self.leader.backend.records
        return [key for key in records if part in key and not key.startswith(IDLE_SPENDING)]
