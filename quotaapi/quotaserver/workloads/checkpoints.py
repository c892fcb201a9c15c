"""Stores the workloads' records in etcd, and restores the tallies from them. Functions raise storage errors."""

from collections import defaultdict
from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import Final

from admission.quota.model.selection import Selection
from admission.quota.model.spending import DAY, day_of
from apis.garden.storage_keys import namespace_of_ledger, split_object_key, workloads_key
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Put, Transaction, TransactionConflict, Unavailable
from apis.meta.storage.transactor import Transactor
from apis.meta.types.units import ZERO, Nanos
from quotaapi.apiserver.offload import in_parts
from quotaapi.quotaserver.workloads.names import spending_of_claim
from quotaapi.quotaserver.workloads.records import DayWorkloads, read_workloads
from quotaapi.quotaserver.workloads.tally import Tally

_ATTEMPTS: Final = 5


async def store(transactor: Transactor, key: str, counted: DayWorkloads) -> int:
    """Merges what a replica has counted into the stored record. Returns the number of bytes written."""
    for _ in range(_ATTEMPTS):
        snapshot = (await transactor.newest([key]))[key]
        stored = read_workloads(snapshot.record)
        merged = counted.merged_into(stored)
        if merged == stored or not (stored or merged.spent or merged.rates):
            return 0
        transaction = Transaction({key: snapshot.mod_revision}, [Put(key, merged.encode())])
        with suppress(TransactionConflict):
            return (await transactor.commit(transaction)).stored_bytes([key])
    raise Unavailable(f"other servers keep changing {key}")


async def load(
    transactor: Transactor, claims: Sequence[Record], ledgers: Sequence[Record], label_keys: Collection[str]
) -> dict[str, Tally]:
    """Returns the tallies by namespace, given all claims and all namespaces' ledgers at one revision."""
    rates = await _rates_by_namespace(claims, label_keys)
    tallies = {}
    async for some in in_parts(ledgers):
        keys = [key for ledger in some for key in _checkpoint_keys(ledger)]
        snapshots = await transactor.newest(keys)
        for ledger in some:
            namespace = namespace_of_ledger(ledger.key)
            today, yesterday = (snapshots[key].record for key in _checkpoint_keys(ledger))
            stored = read_workloads(today or yesterday)
            if stored or namespace in rates:
                uid = Selection.of_record(ledger).uid
                tallies[namespace] = Tally.resumed(stored, uid, time_of(ledger), rates.get(namespace, {}))
    return tallies


async def _rates_by_namespace(
    claims: Sequence[Record], label_keys: Collection[str]
) -> dict[str, dict[str, dict[str, Nanos]]]:
    rates = defaultdict[str, dict[str, dict[str, Nanos]]](dict)
    async for some in in_parts(claims):
        for claim in some:
            if spending := spending_of_claim(claim, label_keys):
                tables = rates[split_object_key(claim.key)[1]]
                for grouping, name in spending.names.items():
                    rows = tables.setdefault(grouping, {})
                    rows[name] = rows.get(name, ZERO) + spending.rate
    return rates


def _checkpoint_keys(ledger: Record) -> list[str]:
    """Returns the keys for the day of a ledger's last write, and for the day before."""
    at = time_of(ledger)
    return [workloads_key(day_of(time), namespace_of_ledger(ledger.key)) for time in (at, at - DAY)]


def time_of(ledger: Record) -> int:
    """Returns the time of the last write of a namespace's ledger, in Unix milliseconds."""
    at: int = (ledger.header.books or {}).get("at", 0)
    return at
