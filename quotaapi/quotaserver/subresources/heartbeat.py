"""Handles `PUT meteredclusters/NAME/heartbeat`.

RBAC decides who may send a cluster's heartbeats. They only count for the entries in the cluster's status, so a meter
cannot create any number of records.
"""

from collections.abc import Sequence
from itertools import batched
from typing import Final

from aiohttp import web

from admission.enforcement.heartbeats import Progress, Sender
from apis.garden.v1beta1.metering.heartbeat import ALL_NAMESPACES, HEARTBEAT, KIND
from apis.garden.v1beta1.metering.meteredcluster import METERED_CLUSTER, entries_of
from apis.meta import errors
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.handlers.verbs import Api
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.body import read_object
from quotaapi.apiserver.endpoints.request.exchange import Exchange
from quotaapi.apiserver.endpoints.request.negotiation import accepted
from quotaapi.apiserver.endpoints.response import respond
from quotaapi.apiserver.registry.interpret import LOWER_ERRORS, write_error
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.quotaserver.heartbeat_store import HeartbeatStore

_METERS_PER_TRANSACTION: Final = 32
"""Keeps a transaction well within etcd's default limit of 128 operations."""


async def heartbeat(store: HeartbeatStore, api: Api, rest: Rest, exchange: Exchange) -> web.StreamResponse:
    """Stores a heartbeat, and responds with one that names the Meters for which it counts."""
    representation = accepted(exchange.header("Accept"))
    options = query.update_options(exchange.info.query, exchange.header("User-Agent"))
    sent = await _read_heartbeat(exchange)
    cluster = (await rest.get("", exchange.info.name)).object()
    reported = _progress(cluster, sent)
    if not options.dry_run:
        try:
            for part in batched(reported, _METERS_PER_TRANSACTION, strict=False):
                await api.mutations.run(store.renew(cluster, dict(part)))
        except LOWER_ERRORS as error:
            raise write_error(error, METERED_CLUSTER, "heartbeat", exchange.info.name) from error
    watched = [sender.meter for sender, progress in reported if progress.is_watching]
    body = {"apiVersion": METERED_CLUSTER.api_version, "kind": KIND, "meters": watched}
    return respond.value(exchange, body, representation)


async def _read_heartbeat(exchange: Exchange) -> Object:
    name = exchange.info.name
    body: Object = (await read_object(exchange, KIND)).value
    HEARTBEAT.prune(body)
    if faults := HEARTBEAT.validate(body):
        raise errors.invalid(KIND, METERED_CLUSTER.group, name, faults)
    return body


def _progress(cluster: Object, body: Object) -> list[tuple[Sender, Progress]]:
    working = set(body["meters"])
    delays = {delay["meter"]: delay.get("namespaces", ()) for delay in body.get("delays", ())}
    senders = (Sender.of_entry(cluster, entry) for entry in entries_of(cluster))
    return [
        (sender, Progress(sender.meter in working, _seconds_by_namespace(sender, delays.get(sender.meter, ()))))
        for sender in senders
        if sender.meter in working or sender.meter in delays
    ]


def _seconds_by_namespace(sender: Sender, delayed: Sequence[Object]) -> dict[str, int]:
    seconds = {namespace.get("name", ALL_NAMESPACES): namespace["seconds"] for namespace in delayed}
    # A Shoot's gaps are only on its own namespace's bills anyway.
    if seconds and (sender.namespace or ALL_NAMESPACES in seconds):
        return {ALL_NAMESPACES: max(seconds.values())}
    return seconds
