"""Sends each request to both namespaces, and fails as soon as they differ."""

import asyncio
import time

from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.twin.replicas import Installation
from tests.helpers.twin.sides import QuotaSide, ResourceQuotaSide
from tests.helpers.twin.snapshot import Snapshot

_RELEASE_SECONDS = 2.5
"""How long the webhook promises to wait for the quota of a pod that has ended."""


class Twins:
    """Two namespaces with equal limits. Paths are relative to a namespace, as in `pods/web`."""

    def __init__(self, installation: Installation, api: Api, name: str) -> None:
        self.installation = installation
        self.ours = QuotaSide(api, f"{name}-quota")
        self.theirs = ResourceQuotaSide(api, f"{name}-resourcequota")
        self.sides = (self.ours, self.theirs)

    @property
    def state(self) -> Snapshot:
        """What existed when the namespaces last settled."""
        return self.theirs.state

    async def create(self) -> None:
        await self.theirs.create()
        await self.ours.create()
        await self.settle()

    async def settle(self) -> None:
        """Waits for both namespaces, and checks that they have the same usage and the same pods in each workload."""
        async with asyncio.TaskGroup() as tasks:
            for side in self.sides:
                tasks.create_task(side.settle())
        ours = self.ours.state
        theirs = self.theirs.state
        assert ours.census == theirs.census, (
            f"only quotaapi has {ours.census - theirs.census}, and only the ResourceQuota {theirs.census - ours.census}"
        )
        assert ours.usage == theirs.usage, (ours.usage, theirs.usage)

    async def must(self, method: str, path: str, body: object = None) -> None:
        """Sends a request that no quota may refuse."""
        for side in self.sides:
            await side.must(method, path, body)

    async def ask(self, method: str, path: str, body: Object) -> bool:
        """Sends a request that needs quota, checks that both verdicts are equal, and returns whether it is admitted."""
        ours = await self.ours.request(method, path, body)
        is_admitted = ours.status < 300
        send = self.theirs.insist if is_admitted else self.theirs.request
        _assert_same_verdict(f"{method} {path} {body}", ours, await send(method, path, body))
        return is_admitted

    async def end_pod(self, name: str, ending: str) -> None:
        """Ends a bare pod. `ending` is its final phase, or `Deleted`."""
        if ending == "Deleted":
            await self.must("DELETE", f"pods/{name}")
        else:
            await self.must("PATCH", f"pods/{name}/status", {"status": {"phase": ending}})

    async def replace_pod(self, name: str, ending: str, successor: Object) -> bool:
        """Ends a pod, and checks that quotaapi admits its successor as soon as the ResourceQuota has.

        If the machine is so slow that the webhook's time to wait runs out, a refusal proves nothing. The successor is
        then created once the quota has been released, and the result is False.
        """
        ended_at = time.monotonic()
        await self.end_pod(name, ending)
        theirs = await self.theirs.insist("POST", "pods", successor)
        # Our pod ended first, so kube-apiserver has announced that end too.
        await asyncio.to_thread(self.installation.ping_meters)
        ours = await self.ours.request("POST", "pods", successor)
        is_too_slow = ours.status == 403 and time.monotonic() > ended_at + _RELEASE_SECONDS
        if is_too_slow:
            await self.ours.settle()
            ours = await self.ours.request("POST", "pods", successor)
        _assert_same_verdict(f"the step after {name} ({ending})", ours, theirs)
        return not is_too_slow


def _assert_same_verdict(request: str, ours: Answer, theirs: Answer) -> None:
    verdicts = f"{request}\n  quotaapi:      {ours}\n  ResourceQuota: {theirs}"
    assert ours.status == theirs.status, verdicts
    for answer in (ours, theirs):
        # Clients look for this phrase. It also shows that nothing else is wrong with the request.
        assert answer.status < 300 or "is forbidden: exceeded quota: quota" in answer.message, verdicts
