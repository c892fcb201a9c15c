"""Limits the number of metric names in a ledger, which has one sum for each metric that is in use.

Clients choose names freely, and a record must not grow until etcd refuses it. A single maximum wouldn't be
enough, because one namespace could use it up for all namespaces that share a quota. So these rules apply:

* Each namespace has a small maximum of its own. A shared quota's maximum is eight times as large.
* A shared quota always accepts the names that it sets a limit for.
* Built-in names, such as `requests.cpu`, do not count. A name that is already in the ledger is never refused.
* A long name counts as several names: one for every 128 characters.

Many namespaces together can still fill a shared quota's ledger. But that only blocks new names for which the
quota has no limit. The quota's owner can unblock such a name by setting a limit for it. Like quota limits,
these maximums do not apply to requests that are exempt from quota checks, such as a report of observed usage.
They do apply if a tenant sends that report, as a Shoot's meter does.
"""

from collections.abc import Iterable, Iterator, Set
from typing import Final, Literal

from admission.attributes import FactKey
from admission.quota.ledgers.quota_account import QuotaAccount
from admission.quota.model.usage import Usage, metrics_in
from apis.garden.v1beta1.common.metric_names import count_names, is_fixed_name
from apis.garden.v1beta1.quotas.refusal_causes import WORTH_A_RETRY

MAX_PER_NAMESPACE: Final = 128
MAX_PER_QUOTA: Final = 1024

REPORTED_BY_TENANT: Final = FactKey[Literal[True]]("reported by tenant")
"""A key in `Attributes.relied_on` that applies these maximums to a request that writes a claim's status."""


def too_many_metrics(added: Usage, own: Usage, accounts: Iterable[QuotaAccount]) -> Iterator[str]:
    """Yields a refusal message for each ledger in which a request would leave too many metric names.

    `added` is the usage that the request adds, and `own` is the namespace's current usage.
    """
    grown = metrics_in(name for name, nanos in added.items() if nanos > 0)
    names = {name for name in grown if not is_fixed_name(name)}
    if new := _beyond(MAX_PER_NAMESPACE, own, names):
        yield (
            f"{WORTH_A_RETRY} a namespace can use at most {MAX_PER_NAMESPACE} different metrics at a time, so "
            f"this one cannot add {new}: delete some claims, or use a metric that is already in "
            "use"
        )
    for account in accounts:
        if account.total is not None and _beyond(MAX_PER_QUOTA, account.used, names):
            quota = account.quota
            limited = {limit.metric for limit in account.limits}
            if new := _beyond(MAX_PER_QUOTA, account.used, names - limited):
                yield (
                    f"{WORTH_A_RETRY} {quota.ref} tracks at most {MAX_PER_QUOTA} "
                    f"different metrics, so it cannot add {new}: ask the quota owner to set a "
                    "limit for that metric"
                )


def _beyond(most: int, used: Usage, names: Set[str]) -> str | None:
    """Checks whether adding `names` to `used` would bring the number of metric names above `most`.

    If so, returns one of the new names, for use in the error message. Otherwise, returns None.
    """
    if names <= used.keys():
        return None
    known = metrics_in(used)
    new = names - known
    return min(new) if new and count_names(known | new) > most else None
