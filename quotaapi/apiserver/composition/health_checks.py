"""The checks behind /livez, /readyz and /healthz."""

import asyncio
from collections.abc import Callable, Mapping
from typing import Final

from apis.meta.storage.transaction import TransactionError
from quotaapi.apiserver.composition.storage_backend import Storage
from quotaapi.apiserver.endpoints.documents.health import Groups, alive
from storage.etcd.store import EtcdStore
from storage.interface import StorageError, WrongStore

CHECK_SECONDS: Final = 2.0
TIMEOUT_SECONDS: Final = 2.0


class EtcdHealthCheck:
    """Polls etcd in the background, so that health probes neither wait for etcd nor add load to it."""

    def __init__(self, store: EtcdStore) -> None:
        self._store = store
        self._fault = "etcd has not answered yet"

    def check(self) -> str:
        """Returns the last failure, or an empty string if etcd is healthy."""
        return self._fault

    async def run(self) -> None:
        while True:
            await self.check_once()
            await asyncio.sleep(CHECK_SECONDS)

    async def check_once(self) -> None:
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                # This is a linearizable read, so it only succeeds if etcd has a leader.
                await self._store.current_revision()
                await self._store.alarms.check()
        except TimeoutError:
            self._fault = f"etcd has not answered for {TIMEOUT_SECONDS:g} s"
        except WrongStore:
            self._fault = ""  # etcd itself works. The check `store` reports this.
        except (TransactionError, StorageError) as error:
            self._fault = f"etcd: {error}"
        else:
            self._fault = ""


def health_checks(
    storage: Storage, etcd: EtcdHealthCheck, cluster: Mapping[str, Callable[[], str]], shutting_down: asyncio.Event
) -> Groups:
    stack = storage.stack
    space = storage.store.alarms

    def shutdown() -> str:
        return "the server is shutting down" if shutting_down.is_set() else ""

    def watch_cache() -> str:
        if stack.reader.synced:
            return ""
        return stack.reflector.fault or "the watch cache has not synced yet"

    def etcd_space() -> str:
        return "etcd's database is full and accepts no writes" if space.full else ""

    def etcd_corruption() -> str:
        return "etcd has raised the alarm CORRUPT and accepts no writes" if space.is_corrupt else ""

    return {
        "livez": {"ping": alive},
        "readyz": {"ping": alive, "etcd": etcd.check, "watch-cache": watch_cache, **cluster, "shutdown": shutdown},
        # etcd's alarms are not in /readyz, since reads still work.
        "healthz": {"ping": alive, "etcd": etcd.check, "etcd-space": etcd_space, "etcd-corruption": etcd_corruption},
    }
