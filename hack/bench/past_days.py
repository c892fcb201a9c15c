"""Writes the company's spending history directly into etcd, as the leader would have recorded it.

It uses quotaapi's own code, in order to always write the current storage format.
"""

import secrets
from collections.abc import Iterable, Iterator, Mapping
from datetime import date, timedelta
from itertools import groupby

from admission.quota.history.spending_history import add_days
from admission.quota.model.books import Day, Owners, OwningQuota
from admission.quota.model.line_items import LineItem
from apis.garden.storage_keys import account_index_prefix, workloads_key
from apis.garden.v1beta1.reports.bill import WORKLOAD_DAYS
from apis.meta.storage.record import NO_HEADER
from apis.meta.types.quantity import nanos_of
from apis.meta.types.units import NanoHours
from hack.bench import etcd_keys
from hack.bench.company import POD, Company, TeamNamespace
from hack.bench.servers import Etcd
from quotaapi.quotaserver.workloads.records import DayWorkloads
from storage.etcd import records

_RECORDS_PER_TXN = 900
"""This must stay below 1,000, because a record's position in its transaction is stored as three digits."""

_BYTES_PER_TXN = 1_000_000

LARGE_TXNS = f"--max-txn-ops={_RECORDS_PER_TXN}"
ETCD_FLAGS = (LARGE_TXNS, f"--quota-backend-bytes={8 << 30}")

_SPOT = (("karpenter.sh/capacity-type", "spot"),)
_ITEMS = (
    LineItem("east", "requests.cpu", per_hour=nanos_of("31m")),
    LineItem("east", "requests.cpu", node_labels=_SPOT, per_hour=nanos_of("9m")),
    LineItem("east", "requests.memory", per_hour=nanos_of("4m"), per=nanos_of("1Gi")),
    LineItem("east", "requests.memory", node_labels=_SPOT, per_hour=nanos_of("1m"), per=nanos_of("1Gi")),
    LineItem("west", "requests.cpu", per_hour=nanos_of("31m")),
)
"""The line items of each day. Their sums have a realistic size, but don't follow from the prices."""

_WORKLOADS = 5

_Pair = tuple[str, bytes]


def store(etcd: Etcd, company: Company, uids: Mapping[str, str], today: date, days: int) -> None:
    """Stores each namespace's spending for each of the last `days` days before today.

    `uids` maps each quota's `namespace/name` to its UID.
    """
    _put(etcd, _records(company, uids, _dates(today, days)))


def store_workloads(etcd: Etcd, company: Company, today: date, days: int) -> None:
    """Stores each namespace's workloads for as many of the last `days` days as the bill keeps them."""
    _put(etcd, _workloads(company, _dates(today, min(days, WORKLOAD_DAYS))))


def _dates(today: date, days: int) -> list[date]:
    return [today - timedelta(age) for age in range(days, 0, -1)]


def _put(etcd: Etcd, pairs: Iterable[_Pair]) -> None:
    for batch in _batches(pairs):
        txn_id = secrets.token_hex(8).encode()
        puts = []
        for position, (key, body) in enumerate(batch):
            write_id = records.write_id(position, txn_id)
            puts.append(etcd_keys.put(key, write_id + records.rest(NO_HEADER, body)))
        etcd_keys.call(etcd, "kv/txn", {"success": puts})


def _batches(pairs: Iterable[_Pair]) -> Iterator[list[_Pair]]:
    batch: list[_Pair] = []
    size = 0
    for key, body in pairs:
        if len(batch) == _RECORDS_PER_TXN or size > _BYTES_PER_TXN:
            yield batch
            batch = []
            size = 0
        batch.append((key, body))
        size += len(body)
    yield batch


def _records(company: Company, uids: Mapping[str, str], dates: list[date]) -> Iterator[_Pair]:
    pod_hours = 24 * company.claims_per_namespace
    daily = {metric: nanos_of(amount) * pod_hours for metric, amount in POD.items()}
    item_metrics = {item.encode(): item.metric for item in _ITEMS}

    def day(when: date, number: int, owners: Owners) -> Day:
        # Every day is different, so that a reader can't benefit from identical ones.
        spent = {metric: NanoHours(amount + number * when.toordinal()) for metric, amount in daily.items()}
        items = {key: (spent[metric] // 3, spent["cost"] // len(_ITEMS)) for key, metric in item_metrics.items()}
        return Day(when, spent, owners, items)

    for month, grouped in groupby(dates, key=lambda when: when.replace(day=1)):
        of_month = list(grouped)
        for number, workspace in enumerate(company.team_namespaces()):
            owners = _owners(workspace, uids)
            days = [day(when, number, owners) for when in of_month]
            yield from add_days(lambda _key: None, workspace.namespace, days).items()
            for quota in owners.quotas:
                yield account_index_prefix(month, quota.name) + workspace.namespace, b"{}"


def _workloads(company: Company, dates: list[date]) -> Iterator[_Pair]:
    share = nanos_of(POD["cost"]) * 24 * company.claims_per_namespace // _WORKLOADS
    for number, workspace in enumerate(company.team_namespaces()):
        spent = {f"Deployment/app-{number}-{rank}": NanoHours(share - rank) for rank in range(_WORKLOADS)}
        # A namespace's uid is its name, as in `workloads.old_namespace`.
        record = DayWorkloads(workspace.namespace, {"workload": spent}).encode()
        for when in dates:
            yield workloads_key(when, workspace.namespace), record


def _owners(workspace: TeamNamespace, uids: Mapping[str, str]) -> Owners:
    quotas = tuple(OwningQuota(name, uids[name], parent) for name, parent in workspace.quotas)
    return Owners(quotas, workspace.labels)
