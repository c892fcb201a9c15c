"""A registry with a clock that only the test moves, for tests of usage reports and bills."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from urllib.parse import parse_qsl, urlencode

from admission.interface import FencingToken
from admission.quota.model.spending import millis_of
from admission.quota.model.view_cache import ViewCache
from admission.quota.write_rules.namespace_change import NamespaceChange
from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.garden.v1beta1.register import BY_KIND
from apis.meta.encoding.codec import Decoded
from apis.meta.storage.transaction import Put, Transaction
from apis.meta.types.times import format_rfc3339
from apis.meta.user import ANONYMOUS
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.request.list_options import list_query
from quotaapi.apiserver.registry.request_options import DeleteOptions, WriteOptions
from quotaapi.controllers.billing.bookkeeping import record_days
from quotaapi.controllers.runtime.context import ControllerContext
from quotaapi.quotaserver.reports.registry import reports
from quotaapi.quotaserver.workloads.recorder import WorkloadRecorder
from storage.interface import Page
from tests.helpers.in_process.controllers import context_of
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.stored_registry import StoredRegistry, a_stored_registry
from tests.helpers.objects.builders import a_binding, a_claim, a_priced_profile, a_quota, a_shoot, an_object

START = datetime(2026, 1, 29, 12, tzinfo=UTC)
"""Noon, three days before February."""

_LEADER = ".internal/leader"


class World:
    """The registry, the leader's work on it, and its reports."""

    registry: StoredRegistry
    token: FencingToken
    recording: asyncio.Task[None]

    def __init__(self) -> None:
        self.now = START

    def wait(self, *, days: int = 0, hours: int = 0) -> None:
        self.now += timedelta(days=days, hours=hours)

    async def have(self, *objects: Object) -> None:
        for obj in objects:
            rest = self.registry.served[BY_KIND[obj["kind"]].plural]
            namespace = obj["metadata"].get("namespace", "")
            await rest.create(USER, namespace, Decoded(obj), WriteOptions())

    async def delete(self, plural: str, namespace: str, name: str) -> None:
        await self.registry.served[plural].delete(USER, namespace, name, DeleteOptions())

    async def create_namespace(self, name: str, cost: str, **labels: str) -> None:
        """Creates a namespace, or replaces it with a new one, with a claim that costs this much per hour."""
        namespaces = self.registry.namespaces
        namespaces.put(name, labels, uid=f"{name}-{self.now:%j%H}")
        namespaces.cluster[name]["metadata"]["creationTimestamp"] = f"{self.now:%FT%TZ}"
        if cost:
            await self.have(a_claim(metrics={"cost": cost}, namespace=name, binding=None))

    async def relabel(self, name: str, **labels: str) -> None:
        self.registry.namespaces.cluster[name]["metadata"]["labels"] = labels
        await self.follow(name)

    async def follow(self, *namespaces: str) -> None:
        """Updates the selections of namespaces, as the leader does."""
        for name in namespaces:
            change = NamespaceChange(await self.registry.resolver.resolve(name))
            await self.leader().write_ledgers(change)

    async def record_days(self) -> None:
        """Moves the days that have ended to the history, as the leader does."""
        await self.registry.reader.current_version()
        await record_days(self.leader(), millis_of(self.now))

    async def start_workloads(self) -> None:
        """Starts a workload recorder that only knows what is stored, as a new server does."""
        registry = self.registry
        transactor = context_of(registry.served).transactor
        recorder = WorkloadRecorder(registry.reader, transactor, ViewCache(), lambda: self.now)
        self.registry = replace(registry, sources=replace(registry.sources, workloads=recorder))
        self.recording = asyncio.ensure_future(recorder.run())
        await recorder.catch_up()

    async def kill_workloads(self) -> None:
        self.recording.cancel()
        await asyncio.wait([self.recording])

    async def correct(self, name: str, namespace: str, day: str, cost: str) -> None:
        spec = {"namespace": namespace, "date": day, "metrics": {"cost": cost}}
        await self.have(an_object("Correction", name=name, spec=spec | {"reason": f"why {name}"}))

    async def read(self, plural: str, parameters: str = "", *, within: str = "", quota: str = "") -> Page:
        """Reads a page of a report for the cluster, `within` a namespace, or for the `quota` `namespace/name`.

        `parameters` is the query of the URL.
        """
        rest = reports(self.registry.sources)[plural]
        if quota:
            namespace, name = quota.split("/")
            return await rest.of_quota(namespace, name, parameters, ANONYMOUS)
        return await rest.list(within, list_query(rest.resource, parameters))

    async def pages(self, plural: str, parameters: str = "", **scope: str) -> list[Object]:
        """Reads all pages of a usage report or a bill."""
        pages: list[Object] = []
        following = ""
        while True:
            page = await self.read(plural, parameters + following, **scope)
            (record,) = page.records
            pages.append(record.object())
            if not page.continue_token:
                return pages
            following = f"&continue={page.continue_token}"

    async def bill(self, parameters: str = "", **scope: str) -> Object:
        """Returns the cost of this year, unless `parameters` ask for something else."""
        asked = {"from": "2026-01-01", "metrics": "cost"} | dict(parse_qsl(parameters, keep_blank_values=True))
        (bill,) = await self.pages("bills", urlencode(asked), **scope)
        return bill

    async def quota_bill(self, quota: str, **parameters: str) -> Object:
        """Returns this year's bill of the quota `namespace/name`, with all metrics."""
        return await self.bill(urlencode({"metrics": ""} | parameters), quota=quota)

    async def usage(self, parameters: str = "", **scope: str) -> Object:
        """Reads all pages of a usage report, and joins their rows."""
        pages = await self.pages("usagereports", parameters, **scope)
        return pages[-1] | {"rows": [row for page in pages for row in page["rows"]]}

    def leader(self) -> ControllerContext:
        context = context_of(self.registry.served)
        return replace(
            context,
            backend=self.registry.backend,
            evaluator=self.registry.evaluator,
            resolver=self.registry.resolver,
            fencing_token=lambda: self.token,
        )


@asynccontextmanager
async def a_world() -> AsyncIterator[World]:
    world = World()
    async with a_stored_registry(clock=lambda: world.now) as world.registry:
        taken = await world.registry.backend.commit(Transaction({}, [Put(_LEADER, b"{}")]))
        world.token = FencingToken(_LEADER, taken.revision)
        await world.registry.reader.current_version()
        await world.start_workloads()
        try:
            yield world
        finally:
            await world.kill_workloads()


def costs(bill: Object) -> list[tuple[str, str]]:
    """Returns the name and the cost of each row of a bill."""
    return [(row["name"], row["spent"]["cost"]) for row in bill["rows"]]


async def start_trials(world: World, price: str = "1") -> None:
    """Gives `ann`, `bob` and `eve` one expiring cluster each, under a common total and a share of their own."""
    await world.have(a_priced_profile(small=price, gp2=price), a_quota(name="total"))
    for project in ("ann", "bob", "eve"):
        await world.create_namespace(project, "")
        shoot = a_shoot(namespace=project)
        shoot["metadata"]["annotations"] = {EXPIRATION: format_rfc3339(world.now + timedelta(days=14))}
        own = f"of-{project}"
        await world.have(a_quota(name=own, scope="project"), a_binding(namespace=project, quotas=["total", own]), shoot)
