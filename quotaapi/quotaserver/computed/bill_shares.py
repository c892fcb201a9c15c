"""Decides which accounts a bill includes, in which rows, and which quotas it may name. It does no I/O.

An *account* is a set of books (`admission.quota.books`). Each namespace has one, with everything that is charged in it.
A quota with bindings has another in each namespace, with only the objects that are charged through those bindings.
The second kind repeats a part of the first, so it counts only if the bill is about that quota or has a row for it.

On the day on which a quota with bindings is replaced by a quota with a selector of the same name, or the other way round,
both accounts can belong to that name. Only the namespace's own account counts then.

Every decision is made from the owners that were recorded with the day, and never from the present quotas. That is why
deleting, renaming or moving a quota changes no past bill. It is also what keeps departments apart: a bill for one
quota names only that quota and what was below it on that day, and a quota that reuses a name has another uid.

The present usage is treated like one more day, so the same rules apply to it.
"""

from collections.abc import Iterator, Mapping, Sequence

from admission.quota.books import Owners, OwningQuota
from apis.garden.v1beta1.bill import BY_NAMESPACE, BY_QUOTA, BY_TEAM, LABEL_PREFIX
from apis.meta.values import valueclass
from quotaapi.quotaserver.computed.bill_query import ParsedBillQuery


@valueclass
class BilledAccount:
    """An account that a bill includes. `groups` has the names of its rows, and `quotas` has the owners that the bill may name."""

    account: str
    groups: Sequence[str]
    labels: Mapping[str, str]
    quotas: Sequence[OwningQuota]


def shares(query: ParsedBillQuery, owners: Mapping[str, Owners]) -> Iterator[BilledAccount]:
    """Yields the accounts that a bill includes on one day, given the `owners` of each account on that day."""
    for account, recorded in owners.items():
        namespace, _, usage = account.partition("/")
        if query.namespace not in ("", namespace):
            continue
        quotas = visible_quotas(query, recorded)
        labels = recorded.labels
        if usage:
            if not is_about_quotas(query):
                continue
            if (whole := owners.get(namespace)) is not None:
                counted = {quota.name for quota in visible_quotas(query, whole)}
                quotas = [quota for quota in quotas if quota.name not in counted]
                labels = whole.labels
        if query.label and labels.get(query.label[0], "") != query.label[1]:
            continue
        if quotas or not is_about_quotas(query):
            yield BilledAccount(account, _groups(query, namespace, labels, quotas), labels, quotas)


def is_about_quotas(query: ParsedBillQuery) -> bool:
    """Reports whether a bill is about quotas. Only then can the accounts of quotas with bindings count."""
    return bool(query.quota) or query.group_by == BY_QUOTA


def visible_quotas(query: ParsedBillQuery, owners: Owners) -> Sequence[OwningQuota]:
    """Returns the owners that a bill may name: all of them, or only the bill's quota and its descendants."""
    if not query.quota:
        return owners.quotas
    visible = [
        quota
        for quota in owners.quotas
        if quota.name == query.quota and query.quota_uid in ("", quota.uid)
    ]
    for parent in visible:  # The loop also visits the children that it appends.
        visible += [
            quota for quota in owners.quotas if quota.parent == parent.name and quota not in visible
        ]
    return visible


def _groups(
    query: ParsedBillQuery, namespace: str, labels: Mapping[str, str], quotas: Sequence[OwningQuota]
) -> Sequence[str]:
    group_by = query.group_by
    if group_by == BY_NAMESPACE:
        return (namespace,)
    if group_by == BY_TEAM:
        return (query.teams.of_day(namespace, quotas),)
    if group_by == BY_QUOTA:
        return [quota.name for quota in quotas]
    return (labels.get(group_by.removeprefix(LABEL_PREFIX), ""),)
