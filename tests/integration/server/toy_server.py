"""A program that serves Flunders from the generic server. Its argument is the data directory.

It prints its port when it is ready, and the names of all loaded modules when it has stopped.
"""

# ruff: noqa: T201 -- the test reads the output

import asyncio
import signal
import sys
from dataclasses import dataclass
from pathlib import Path

from aiohttp import web

from admission.chain import Chain
from admission.interface import ObjectWrite
from apis.meta.api_group import ApiGroup, Subresource
from apis.meta.clock import utc_now
from apis.meta.resource import Resource
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Integer, Struct
from apis.meta.storage.record import NO_HEADER, encode_body
from apis.meta.storage.transaction import Committed, Delete, Put, Transaction
from apis.meta.storage.transactor import Transactor
from apis.meta.values import GroupVersion
from quotaapi.apiserver.composition import lifecycle
from quotaapi.apiserver.composition.server import Implementation, Server
from quotaapi.apiserver.endpoints.handlers.verbs import Api
from quotaapi.apiserver.endpoints.request.exchange import Exchange
from quotaapi.apiserver.options.config import Config
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.apiserver.registry.store import Store

SPEC = Struct(doc="What is wanted.", fields={"fins": Integer(doc="How many fins.", minimum=0)})
FLUNDER = Resource(
    GroupVersion("wardle.example.com", "v1alpha1"),
    kind="Flunder",
    plural="flunders",
    singular="flunder",
    schema=Schema(Struct(doc="A fish.", fields={"spec": SPEC})),
)
GROUP = ApiGroup([FLUNDER], {"flunders": [Subresource("fins", "Fins", SPEC)]})


@dataclass(frozen=True)
class AdmitAll:
    """A final admission that stores the object and nothing else."""

    transactor: Transactor

    async def admit(self, write: ObjectWrite) -> Committed | None:
        obj = write.attributes.obj
        if write.attributes.dry_run:
            return None
        change = Delete(write.key) if obj is None else Put(write.key, encode_body(obj), NO_HEADER)
        guards = {write.key: write.stored.mod_revision if write.stored else 0}
        return await self.transactor.commit(Transaction(guards, (change,)))


async def fins(_api: Api, rest: Rest, exchange: Exchange) -> web.StreamResponse:
    flunder = await rest.get(exchange.info.namespace, exchange.info.name)
    return web.json_response({"kind": "Fins", **flunder.object()["spec"]})


def implement(server: Server) -> Implementation:
    stack = server.storage.stack

    async def announce(port: int) -> None:
        await stack.reflector.filled.wait()
        print(port, flush=True)

    options = server.registry.store_options(Chain(), AdmitAll(stack.transactor))
    rests = {plural: Store(store_options) for plural, store_options in options.items()}
    return Implementation(rests, announce, {"flunders/fins": fins})


async def main(data_dir: Path) -> None:
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    await lifecycle.serve(Config(secure_port=0, data_dir=data_dir), GROUP, implement, stop, utc_now)
    print(*sys.modules)


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1])))
