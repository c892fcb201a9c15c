"""Bounds the number of metric names in a ledger, which has a sum for each name that is in use.

Clients choose names freely, and one record must not grow until etcd refuses it. But a bound on a
ledger that namespaces share is itself something that one of them could use up. So

* a namespace has a small bound of its own, an eighth of that of a shared quota;
* a shared quota always takes the names that it limits;
* names of the fixed list, such as `requests.cpu`, do not count, and no bound refuses a name that the
  ledger has already;
* a name counts once for every 128 characters.

Even many namespaces together can therefore only keep out a new name that the quota does not limit,
and its sponsor ends that by limiting it. Like limits, the bounds do not apply to exempt writes.
"""

from collections.abc import Collection, Iterable, Iterator
from typing import Final

from admission.quota.balances import QuotaAccount
from admission.quota.usage import Usage, without_adjustments
from apis.garden.v1beta1.metric_names import count_names, is_fixed_name

MAX_PER_NAMESPACE: Final = 128
MAX_PER_QUOTA: Final = 1024


def too_many_metrics(added: Usage, own: Usage, accounts: Iterable[QuotaAccount]) -> Iterator[str]:
    """Yields the reasons why ledgers cannot take the names in `added`. `own` is the sum of the namespace."""
    grown = (name for name, nanos in added.items() if nanos > 0 and not is_fixed_name(name))
    names = without_adjustments(dict.fromkeys(grown))
    if new := _beyond(MAX_PER_NAMESPACE, own, names):
        yield (
            f"a namespace can use at most {MAX_PER_NAMESPACE} different metrics at a time, so "
            f"this one cannot add {new}: delete some claims, or use a metric that is already in "
            "use"
        )
    for account in accounts:
        if account.total is not None and _beyond(MAX_PER_QUOTA, account.used, names):
            quota = account.quota
            limited = {limit.metric for limit in account.limits}
            if new := _beyond(MAX_PER_QUOTA, account.used, set(names) - limited):
                yield (
                    f"quota {quota.namespace}/{quota.name} tracks at most {MAX_PER_QUOTA} "
                    f"different metrics, so it cannot add {new}: ask the quota owner to set a "
                    "limit for that metric"
                )


def _beyond(most: int, used: Usage, names: Collection[str]) -> str:
    """Returns a new metric name if the new names would take `used` above `most` names; otherwise ""."""
    new = [name for name in names if name not in used]
    return min(new) if new and count_names((*without_adjustments(used), *new)) > most else ""
