"""Calls the API for the plugin, with the kubeconfig's identity."""

import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import Any

from apis.garden.v1beta1.register import BY_PLURAL
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.clock import Clock, utc_now
from apis.meta.values import Object
from quotaapi.console.client.calls import call, if_readable, path_of
from quotaapi.console.client.reads import Listing, Read, list_read
from quotaapi.console.client.team_roles import is_allowed
from quotaapi.console.plugin.output.view import note
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import NotFound
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.kube.kubeconfig import Kubeconfig, Overrides

Items = list[Object]


class Session:
    """The plugin's connection to the API. It implements `quota_reader.Asker`.

    A session works in one namespace. If `namespace` is empty, it covers all namespaces. `is_explicit` is true if
    the user chose the namespace with a flag, and false if it comes from their kubeconfig.

    Like kubectl, it prints each of the server's warnings only once. `printed_warnings` has those that it has printed.
    """

    def __init__(
        self, client: KubeClient, namespace: str, clock: Clock = utc_now, *, is_explicit: bool = False
    ) -> None:
        self.client = client
        self.namespace = namespace
        self.clock = clock
        self.is_explicit = is_explicit
        self.printed_warnings: set[str] = set()

    @property
    def home(self) -> str:
        return self.namespace

    @property
    def everywhere(self) -> bool:
        return not self.namespace

    async def fetch(self, read: Read) -> Listing:
        return await read.send(self.client)

    async def items(self, plural: str, namespace: str = "", selector: str = "") -> Items:
        resource = BY_PLURAL[plural]
        # The items of a list have no apiVersion and kind of their own.
        kind = {"apiVersion": resource.api_version, "kind": resource.kind}
        return [kind | item for item in (await self.fetch(list_read(plural, namespace, selector))).items]

    async def list(self, plural: str) -> Items:
        return await self.items(plural, self.namespace)

    async def get(self, plural: str, name: str) -> Object:
        return await self.request("GET", path_of(plural, self.namespace, name))

    async def read(self, path: str, parameters: Mapping[str, str]) -> Object:
        return await self.request("GET", path, query=parameters)

    async def find(self, plural: str, name: str) -> Object | None:
        """Returns an object, or None if it does not exist."""
        try:
            return await self.get(plural, name)
        except NotFound:
            return None

    async def dry_run(self, method: str, plural: str, name: str, obj: Object) -> Object:
        path = path_of(plural, self.namespace, name)
        return await self.request(method, path, obj, query={"dryRun": "All"})

    async def create(self, plural: str, obj: Object) -> Object:
        return await self.request("POST", path_of(plural, self.namespace), obj)

    async def decide(self, name: str, decision: Object, shown: Sequence[str] = ()) -> RawQuotaRequest:
        """Approves or denies a QuotaRequest, and prints the server's warnings.

        Warnings in `shown` aren't printed again.
        """
        response = await self.call("PUT", self._approval(name), decision)
        for warning in response.warnings:
            if warning not in shown:
                note(f"Warning: {warning}")
        decided: RawQuotaRequest = response.body
        return decided

    async def try_decision(self, name: str, decision: Object) -> Sequence[str]:
        """Returns the server's warnings about a decision, from a dry run. Raises KubeError if it would be refused."""
        trial = await self.call("PUT", self._approval(name), decision, query={"dryRun": "All"})
        return trial.warnings

    async def may_list_all(self, plural: str) -> bool:
        """Reports whether the user is known to have permission to list a resource in all namespaces."""
        return bool(await is_allowed(self.client, verb="list", resource=plural))

    async def is_administrator(self) -> bool:
        return await self.may_list_all("quotas")

    def within(self, namespace: str) -> Session:
        """Returns a session for another namespace, over the same connection."""
        session = Session(self.client, namespace, self.clock)
        session.printed_warnings = self.printed_warnings
        return session

    @property
    def server(self) -> str:
        return self.client.server

    async def call(self, method: str, path: str, body: object, **options: Any) -> KubeResponse:
        """Sends a request to any API path, and returns the response without printing its warnings."""
        return await call(self.client, method, path, body, **options)

    async def read_if_possible(self, path: str) -> Object | None:
        """Returns the object at any path of the server, or None if it does not exist or may not be read."""
        return await if_readable(self.request("GET", path))

    def _approval(self, name: str) -> str:
        return f"{path_of('quotarequests', self.namespace, name)}/approval"

    async def request(self, method: str, path: str, body: object = None, **options: Any) -> Object:
        """Sends a request to any path of the server, prints its warnings, and returns the body."""
        response = await call(self.client, method, path, body, **options)
        for warning in response.warnings:
            if warning not in self.printed_warnings:
                self.printed_warnings.add(warning)
                note(f"Warning: {warning}")
        found: Object = response.body
        return found


@asynccontextmanager
async def connect(
    kubeconfig: Kubeconfig | None, overrides: Overrides, namespace: str | None, clock: Clock = utc_now
) -> AsyncIterator[Session]:
    """Opens a session, or raises ClusterAccessError.

    If `namespace` is None, the kubeconfig context's namespace is used.
    """
    client = await KubeClient.connect(kubeconfig, time.monotonic, overrides=overrides)
    try:
        chosen = client.namespace if namespace is None else namespace
        yield Session(client, chosen, clock, is_explicit=namespace is not None)
    finally:
        await client.close()
