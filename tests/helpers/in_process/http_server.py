"""Runs the complete HTTP layer on a real TLS socket, backed by the registry and an in-memory etcd."""

import asyncio
import ssl
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from random import Random

import aiohttp
from prometheus_client import CollectorRegistry

from apis.garden.v1beta1.register import API_GROUP, CLOUD_PROFILE, QUOTA, QUOTA_USAGE
from apis.meta.user import UserInfo
from quotaapi.apiserver.auth.interface import AuthorizationAttributes, Authorizer, Decision, authenticated
from quotaapi.apiserver.auth.peer_certificates import ClientCertificateAuthenticator, PeerVerifier
from quotaapi.apiserver.auth.stand_alone import AllowAuthenticated
from quotaapi.apiserver.auth.token_file import TokenFileAuthenticator, _digest
from quotaapi.apiserver.certificates.authorities import Authorities
from quotaapi.apiserver.certificates.data_dir import CertificateFiles, ensure_certificates
from quotaapi.apiserver.endpoints import metrics
from quotaapi.apiserver.endpoints.builtin_apis import core
from quotaapi.apiserver.endpoints.documents import discovery
from quotaapi.apiserver.endpoints.documents.health import Health, alive
from quotaapi.apiserver.endpoints.handlers.mutations import Mutations
from quotaapi.apiserver.endpoints.handlers.verbs import Api
from quotaapi.apiserver.endpoints.routes import dispatcher
from quotaapi.apiserver.endpoints.watch.open_watches import OpenWatches
from quotaapi.apiserver.filters.audit import Audit
from quotaapi.apiserver.filters.handler_chain import Filters, build_handler_chain
from quotaapi.apiserver.filters.request_limits import InFlightLimit
from quotaapi.apiserver.filters.request_metrics import RequestMetrics
from quotaapi.apiserver.offload import ThreadOffload
from quotaapi.apiserver.tenants.limits import TenantLimits, Tenants
from quotaapi.https.connection import mark_authenticated
from quotaapi.https.listener import Listener
from quotaapi.https.serving_context import server_context
from quotaapi.https.unauthenticated import UnauthenticatedConnections
from tests.helpers.in_process.registry_rig import Rig

GROUP_PATH = "/apis/garden.sapcloud.io/v1beta1"
QUOTAS = f"{GROUP_PATH}/namespaces/ns/quotas"
NOW = datetime(2024, 1, 2, 3, 5, 5, tzinfo=UTC)
USERS = {
    "alice-token": authenticated("alice", ("developers",), "1"),
    "root-token": authenticated("root", ("system:masters",), "2"),
}


@dataclass
class HttpServer:
    """A running test server and its components. `ready_fault` is the result of the etcd check in /readyz."""

    url: str
    port: int
    listener: Listener
    mutations: Mutations
    watches: OpenWatches
    reads: InFlightLimit
    quotas: Rig
    profiles: Rig
    usages: Rig
    material: CertificateFiles
    session: aiohttp.ClientSession
    faults: list[str]
    ready_fault: str = ""

    def client_ssl(self, *, certificate: bool = False) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=str(self.material.ca_cert))
        if certificate:
            context.load_cert_chain(self.material.admin_cert, self.material.admin_key)
        return context


@asynccontextmanager
async def http_server(
    directory: Path,
    *,
    max_reads: int = 400,
    max_writes: int = 200,
    timeout_seconds: float = 60.0,
    bookmark_seconds: float = 60.0,
    authorizer: Authorizer | None = None,
    tenants: Tenants | None = None,
    unauthenticated: UnauthenticatedConnections | None = None,
    audit: Audit | None = None,
    log_requests: bool = False,
) -> AsyncIterator[HttpServer]:
    material = ensure_certificates(directory, "127.0.0.1", lambda: datetime.now(UTC))
    authorities = Authorities(material.ca_cert.read_bytes())
    peers = PeerVerifier(lambda: datetime.now(UTC))
    peers.trust(client=authorities, proxy=Authorities())
    context = server_context(material.server_cert, material.server_key, authorities.der)
    rigs = {resource.plural: Rig(resource) for resource in (QUOTA, CLOUD_PROFILE, QUOTA_USAGE)}
    for rig in rigs.values():
        rig.now = NOW - timedelta(minutes=1)
        await rig.storage.caught_up()
    watches = OpenWatches(Random(1), bookmark_seconds=bookmark_seconds)
    reads = InFlightLimit(max_reads)
    ids = count(1)
    faults = list[str]()
    async with asyncio.TaskGroup() as tasks:
        mutations = Mutations(tasks)
        api = Api(API_GROUP, {plural: rig.store for plural, rig in rigs.items()}, {}, mutations, watches)
        state: list[HttpServer] = []
        checks = {"livez": {"ping": alive}, "readyz": {"ping": alive, "etcd": lambda: state[0].ready_fault}}
        health = Health(checks, faults.append)
        request_metrics = RequestMetrics(API_GROUP, health.paths, asyncio.get_running_loop().time)
        pages = {**discovery.pages(API_GROUP, health.paths), "/metrics": metrics.page(CollectorRegistry(), list)}
        filters = Filters(
            health=health,
            authenticators=(ClientCertificateAuthenticator(), TokenFileAuthenticator(_hashed(USERS))),
            authorizer=authorizer or AllowAuthenticated(),
            group=API_GROUP,
            request_metrics=request_metrics,
            reads=reads,
            writes=InFlightLimit(max_writes),
            tenants=tenants or Tenants(API_GROUP.group_version.group, TenantLimits()),
            stored_size=lambda _info: 0,
            request_timeout_seconds=timeout_seconds,
            clock=lambda: NOW,
            new_id=lambda: f"audit-{next(ids)}",
            offload=ThreadOffload(),
            identify=peers.of_request,
            on_authenticated=mark_authenticated,
            audit=audit,
            log_requests=log_requests,
        )
        alone = core.finder(filters.authorizer)
        listener = Listener(build_handler_chain(filters, dispatcher(api, pages, alone)), context, unauthenticated)
        port = await listener.start("127.0.0.1", 0)
        url = f"https://127.0.0.1:{port}"
        trusted = ssl.create_default_context(cafile=str(material.ca_cert))
        connector = aiohttp.TCPConnector(ssl=trusted, limit=100)
        try:
            async with aiohttp.ClientSession(
                url, connector=connector, headers={"Authorization": "Bearer alice-token"}
            ) as session:
                server = HttpServer(
                    url, port, listener, mutations, watches, reads,
                    rigs["quotas"], rigs["cloudprofiles"], rigs["quotausages"],
                    material, session, faults,
                )  # fmt: skip
                state.append(server)
                yield server
        finally:
            watches.end()
            await listener.stop(1.0)


def _hashed(users: dict[str, UserInfo]) -> dict[bytes, UserInfo]:
    return {_digest(token): user for token, user in users.items()}


async def lines_of(answer: aiohttp.ClientResponse, number: int) -> Sequence[bytes]:
    """Reads the next `number` events from a watch response, as raw lines."""
    async with asyncio.timeout(5):
        return [await answer.content.readline() for _ in range(number)]


class Permissive:
    """Allows everything, but only exempts users from the tenant limits once `exempts` is set."""

    exempts = False

    async def authorize(self, user: UserInfo, attributes: AuthorizationAttributes) -> Decision:
        return Decision(allowed=self.exempts or attributes.verb != "bypass")
