"""The storage keys of this group's objects and hidden records. `apis.meta.storage.keys` has their general form.

.ledger/bindings/{resource}/{namespace}/{name}    a binding's ledger
.ledger/quotas/{namespace}/{name}                 the number of bindings and grants that refer to a quota
.ledger/namespaces/{namespace}/all                a namespace's ledger, with its books and the quotas that select it
.spending/idle/{namespace}/{usage}                the spending of a QuotaUsage that does not exist now
~spending/{namespace}/{usage}                     the same, once the quota no longer selects the namespace
~days/{date}/{account}                            the spending of one day (`admission.quota.history`)
~members/{month}/{namespace}/{name}/{account}     an index of the accounts that have spent under a quota
~corrected/{date}/{namespace}                     the sum of the Corrections of one day
~refusals/{date}/{namespace}                      the refusals of one day (`admission.quota.refusal_records`)
.internal/selectors                               written by each change of a quota's selector
.internal/lifetimes/{namespace}/{name}            work: a quota's lifetime has to reach its clusters
.internal/lifetimes/{namespace}/{name}/{resource}/{namespace}/{name}    the same for one binding's clusters
.internal/counts/{resource}/{number}              written by each create that a core ResourceQuota counts
"""

from datetime import date
from zlib import crc32

from apis.group import GROUP
from apis.meta.storage import keys
from apis.meta.storage.keys import INTERNAL, UNCACHED

LEDGERS = ".ledger/"
NAMESPACE_LEDGERS = f"{LEDGERS}namespaces/"
SELECTORS = f"{INTERNAL}selectors"
PENDING_LIFETIMES = f"{INTERNAL}lifetimes/"
IDLE_SPENDING = ".spending/idle/"
RETIRED_SPENDING = f"{UNCACHED}spending/"
DAYS = f"{UNCACHED}days/"
MEMBERS = f"{UNCACHED}members/"
CORRECTED = f"{UNCACHED}corrected/"
REFUSALS = f"{UNCACHED}refusals/"


def object_key(resource: str, namespace: str, name: str) -> str:
    """Return an object's key; `namespace` is empty for cluster-scoped objects."""
    return keys.object_key(GROUP, resource, namespace, name)


def resource_prefix(resource: str, namespace: str = "") -> str:
    """Return the common prefix of a resource's keys, in one namespace if given. It ends in a slash."""
    return keys.resource_prefix(GROUP, resource, namespace)


def binding_ledger_key(resource: str, namespace: str, name: str) -> str:
    return f"{LEDGERS}bindings/{resource}/{namespace}/{name}"


def quota_references_key(namespace: str, name: str) -> str:
    return f"{LEDGERS}quotas/{namespace}/{name}"


def namespace_ledgers_prefix(namespace: str = "") -> str:
    """Return the prefix of the ledgers of all namespaces, or of one. It sorts like `resource_prefix`."""
    return f"{NAMESPACE_LEDGERS}{namespace}/" if namespace else NAMESPACE_LEDGERS


def namespace_ledger_key(namespace: str) -> str:
    return f"{NAMESPACE_LEDGERS}{namespace}/all"


def namespace_of_ledger(key: str) -> str:
    return key.removeprefix(NAMESPACE_LEDGERS).partition("/")[0]


def idle_spending_key(usage_key: str) -> str:
    _, _, namespace, name = usage_key.split("/")
    return f"{IDLE_SPENDING}{namespace}/{name}"


def idle_spending_prefix(namespace: str = "") -> str:
    """Return the prefix of the idle spending of all namespaces, or of one. It sorts like `resource_prefix`."""
    return f"{IDLE_SPENDING}{namespace}/" if namespace else IDLE_SPENDING


def usage_of_idle_spending(key: str) -> str:
    return object_key("quotausages", *key.removeprefix(IDLE_SPENDING).split("/"))


def retired_spending_key(usage_key: str) -> str:
    _, _, namespace, name = usage_key.split("/")
    return f"{RETIRED_SPENDING}{namespace}/{name}"


def days_prefix(day: date) -> str:
    """Return the prefix of the history of all accounts on one day."""
    return f"{DAYS}{day.isoformat()}/"


def day_key(day: date, account: str) -> str:
    return days_prefix(day) + account


def parse_day_key(key: str) -> tuple[date, str]:
    """Return the date and the account of a day's record."""
    day, _, account = key.removeprefix(DAYS).partition("/")
    return date.fromisoformat(day), account


def members_prefix(day: date, quota: str = "") -> str:
    """Return the prefix of the index for the month of `day`: of all quotas, or of the one called `namespace/name`.

    The key of an entry is the prefix of its quota, followed by the account.
    """
    month = f"{MEMBERS}{day:%Y-%m}/"
    return f"{month}{quota}/" if quota else month


def corrected_key(day: date, namespace: str = "") -> str:
    """Return the key of the sum of a day's Corrections in a namespace, or the prefix for all namespaces."""
    return f"{CORRECTED}{day.isoformat()}/{namespace}"


def refusals_key(day: date, namespace: str = "") -> str:
    """Return the key of a day's refusals in a namespace, or the prefix for all namespaces."""
    return f"{REFUSALS}{day.isoformat()}/{namespace}"


def count_marker_key(resource: str, namespace: str) -> str:
    """Return a namespace's marker. There are 1024 shared ones, so none ever has to be removed."""
    return f"{INTERNAL}counts/{resource}/{crc32(namespace.encode()) % 1024}"


def pending_lifetime_key(quota_key: str, binding_key: str = "") -> str:
    """Return the key of the work item of a quota, or of one of its bindings."""
    paths = [quota_key.removeprefix(resource_prefix("quotas"))]
    if binding_key:
        paths.append(binding_key.removeprefix(f"{GROUP}/"))
    return PENDING_LIFETIMES + "/".join(paths)


def parse_pending_lifetime_key(key: str) -> tuple[str, str]:
    """Return the keys of the quota and of the binding, which is empty for all bindings."""
    namespace, name, *binding = key.removeprefix(PENDING_LIFETIMES).split("/")
    return object_key("quotas", namespace, name), object_key(*binding) if binding else ""


def parse_object_key(key: str) -> tuple[str, str, str] | None:
    """Return (resource, namespace, name), or None if `key` is not an object's."""
    group, _, rest = key.partition("/")
    parts = rest.split("/")
    if group != GROUP or len(parts) not in (2, 3):
        return None
    return (parts[0], parts[1], parts[2]) if len(parts) == 3 else (parts[0], "", parts[1])


def split_object_key(key: str) -> tuple[str, str, str]:
    """Return (resource, namespace, name). Raise ValueError if `key` is not an object's."""
    parsed = parse_object_key(key)
    if parsed is None:
        raise ValueError(f"not an object's key: {key}")
    return parsed


def parse_ledger_key(key: str) -> tuple[str, str, str] | None:
    """Return (resource, namespace, name) of the binding or quota that a ledger belongs to."""
    match key.removeprefix(LEDGERS).split("/"):
        case ["bindings", resource, namespace, name]:
            return resource, namespace, name
        case ["quotas", namespace, name]:
            return "quotas", namespace, name
        case _:
            return None
