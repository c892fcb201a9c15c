"""Writes the company's spending history directly into etcd, as the leader would have recorded it day by day.

This is the only benchmark module that imports quotaapi. It does so in order to always write the current
storage format.
"""

import asyncio
import secrets
from base64 import b64encode
from collections.abc import Iterator, Mapping
from datetime import date, timedelta
from itertools import islice

from admission.quota.books import Day, Owners, OwningQuota
from admission.quota.history import encode_day
from apis.garden.storage_keys import account_index_prefix, day_key
from apis.meta.storage.record import NO_HEADER
from apis.meta.types.quantity import nanos_of
from apis.meta.types.units import NanoHours
from hack.bench import clients
from hack.bench.company import POD, Company, TeamNamespace
from hack.bench.servers import Etcd
from hack.bench.workloads import Object
from storage.etcd import records

_RECORDS_PER_TXN = 900
"""This must stay below 1,000, because a record's position in its transaction is stored as three digits."""

ETCD_FLAGS = (f"--max-txn-ops={_RECORDS_PER_TXN}", f"--quota-backend-bytes={8 << 30}")


def store(etcd: Etcd, company: Company, uids: Mapping[str, str], today: date, days: int) -> None:
    """Stores each namespace's spending for each of the last `days` days before today.

    `uids` maps each quota's `namespace/name` to its UID.
    """
    remaining = _records(company, uids, [today - timedelta(age) for age in range(days, 0, -1)])
    while batch := list(islice(remaining, _RECORDS_PER_TXN)):
        txn_id = secrets.token_hex(8).encode()
        puts = [
            _put(key, records.write_id(position, txn_id) + records.rest(NO_HEADER, body))
            for position, (key, body) in enumerate(batch)
        ]
        asyncio.run(clients.request(etcd, "POST", "/v3/kv/txn", {"success": puts}))


def _records(
    company: Company, uids: Mapping[str, str], dates: list[date]
) -> Iterator[tuple[str, bytes]]:
    owners = {
        workspace.namespace: _owners(workspace, uids) for workspace in company.team_namespaces()
    }
    pod_hours = 24 * company.claims_per_namespace
    daily = {metric: nanos_of(amount) * pod_hours for metric, amount in POD.items()}
    for day in dates:
        for number, (namespace, owner) in enumerate(owners.items()):
            # Every record is different, so that a reader can't benefit from identical records.
            spent = {
                metric: NanoHours(amount + number * day.toordinal())
                for metric, amount in daily.items()
            }
            yield day_key(day, namespace), encode_day(Day(day, spent, owner))
            if day.day == 1 or day == dates[0]:
                for quota in owner.quotas:
                    yield account_index_prefix(day, quota.name) + namespace, b"{}"


def _owners(workspace: TeamNamespace, uids: Mapping[str, str]) -> Owners:
    quotas = tuple(OwningQuota(name, uids[name], parent) for name, parent in workspace.quotas)
    return Owners(quotas, workspace.labels)


def _put(key: str, value: bytes) -> Object:
    pair = {"key": f"/registry/{key}".encode(), "value": value}
    return {"request_put": {name: b64encode(data).decode() for name, data in pair.items()}}
