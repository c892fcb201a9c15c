"""Runs servers behind a fake cluster. The test controls their clock, and creates and deletes the namespaces."""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from uuid import NAMESPACE_DNS, uuid4, uuid5

import aiohttp

from apis.garden.v1beta1.reports.bill import MAX_PAGE_ROWS
from tests.helpers.clients.api import Api, Object
from tests.helpers.etcd.filling import expire_leases
from tests.helpers.fakes.host_cluster import Cluster
from tests.helpers.meter.spending_oracle import Amounts, amounts_of
from tests.helpers.server.aggregated import Authorities, BehindCluster, kubeconfig

QUOTA_NAMESPACE = "garden-trial"


@dataclass
class TimedInstallation:
    """The running servers and their fake cluster. `apis` contains an administrator's client for each server."""

    etcd_url: str
    cluster: Cluster
    servers: Sequence[BehindCluster]
    apis: Sequence[Api]

    def label(self, namespace: str, labels: Mapping[str, str]) -> None:
        """Replaces the labels of a namespace. If the namespace doesn't exist, creates it with a new UID."""
        existing = self.cluster.namespaces.get(namespace)
        uid = existing["metadata"]["uid"] if existing else str(uuid4())
        self.cluster.add_namespace(namespace, labels=labels, uid=uid)

    async def restart(self, killed: Sequence[BehindCluster]) -> None:
        """Restarts killed servers. Revokes the leader's lease first, so that the test needn't wait for it to expire."""
        await expire_leases(self.etcd_url)
        await asyncio.gather(*(asyncio.to_thread(server.start) for server in killed))


@asynccontextmanager
async def timed_installation(
    directory: Path,
    etcd_url: str,
    programs: Sequence[Sequence[str]],
    namespaces: Mapping[str, Mapping[str, str]] | None = None,
    arguments: Sequence[str] = (),
) -> AsyncIterator[TimedInstallation]:
    """Runs one server for each of the `programs`, which come from `SetClock.program`.

    `namespaces` maps the names of the initial namespaces to their labels. Their UIDs are the same in every
    run. `arguments` are further flags for the servers.
    """
    authorities = Authorities(directory)
    administrator = authorities.users.client("ada", "system:masters")
    async with AsyncExitStack() as stack:
        cluster = stack.enter_context(Cluster(authorities.kube))
        cluster.set_config(**authorities.config())
        cluster.add_namespace(QUOTA_NAMESPACE)
        for name, labels in (namespaces or {}).items():
            cluster.add_namespace(name, labels=labels, uid=str(uuid5(NAMESPACE_DNS, name)))
        cluster.secrets.add((QUOTA_NAMESPACE, "account"))
        servers = []
        apis = []
        for number, program in enumerate(programs):
            server = BehindCluster(
                directory / f"server-{number}",
                authorities=authorities,
                kubeconfig=kubeconfig(directory, cluster, authorities.kube),
                etcd_servers=etcd_url,
                arguments=("--etcd-compaction-interval", "24h", *arguments),
                program=program,
            )
            servers.append(stack.enter_context(server))
            connector = aiohttp.TCPConnector(ssl=server.tls(administrator))
            session = aiohttp.ClientSession(server.url, connector=connector)
            apis.append(Api(await stack.enter_async_context(session)))
        yield TimedInstallation(etcd_url, cluster, servers, apis)


async def read_bill(api: Api, query: Mapping[str, str]) -> Object:
    """Returns the Bill for a query, which must fit on one page."""
    answer = await api.request("GET", "bills", params={"limit": str(MAX_PAGE_ROWS), **query})
    assert answer.status == 200, answer
    bill: Object = answer.body["items"][0]
    assert not answer.body["metadata"]["continue"]
    return bill


def budget_spent(applied_quota: Object) -> Amounts:
    """Returns the spending that an AppliedQuota reports, which is rounded down to hundredths."""
    metrics = applied_quota["status"]["budget"]["metrics"]
    return amounts_of({metric: use["spent"] for metric, use in metrics.items()})
