"""Decides which spending a bill includes, in which rows it appears, and which quotas the bill is
allowed to name.

Spending is recorded by *account*. There are two types:

* Each namespace has an account, which covers all spending in the namespace.
* A quota without a selector only applies to objects that refer to a *binding*, such as a SecretBinding, that
  lists the quota. Such a quota has an extra account in each namespace, which covers only those objects.

The extra accounts repeat spending that is already in the namespace's account. So they are only used if the
bill is filtered or grouped by quota.

Suppose that a quota without a selector is replaced by one that has a selector and the same name, or the other
way round. On that day, both types of account can have spending under that name. Only the namespace's account
is then counted.

Each day is recorded with its *owners*: the quotas and namespace labels that applied at the time. All
decisions are based on these owners, and never on the current quotas. That is why deleting, renaming or moving
a quota doesn't change past bills. If a new quota reuses a name, its uid distinguishes it from the old one.

A bill for one quota names only that quota, and the descendants that it had on each day. That way, one
department's bill doesn't reveal the quotas of another.

Current usage is treated like one more day, so the same rules apply to it. This module does no I/O.
"""

from collections.abc import Iterator, Mapping, Sequence

from admission.quota.books import Owners, OwningQuota
from apis.garden.v1beta1.bill import BY_NAMESPACE, BY_QUOTA, BY_TEAM, LABEL_PREFIX
from apis.meta.values import valueclass
from quotaapi.quotaserver.computed.bill_query import ParsedBillQuery


@valueclass
class BilledAccount:
    """An account that is included in a bill, such as the spending of one namespace.

    The account is added to each row that is named in `groups`. `quotas` contains the quotas that applied to
    the account. A quota is left out if the bill isn't allowed to show it.
    """

    account: str
    groups: Sequence[str]
    labels: Mapping[str, str]
    quotas: Sequence[OwningQuota]


def billed_accounts(
    query: ParsedBillQuery, owners: Mapping[str, Owners]
) -> Iterator[BilledAccount]:
    """Yields the accounts that a bill includes on one day.

    `owners` maps each account to the quotas and billing labels that applied to it on that day.
    """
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
    """Reports whether a bill is filtered or grouped by quota.

    A quota without a selector can cover just some of a namespace's objects, so its spending is recorded
    separately. Only these bills need those separate records.
    """
    return bool(query.quota) or query.group_by == BY_QUOTA


def visible_quotas(query: ParsedBillQuery, owners: Owners) -> Sequence[OwningQuota]:
    """Returns the quotas in `owners` that a bill is allowed to show.

    A bill for one quota may show only that quota and its descendants. Any other bill may show all quotas.
    """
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
        return (query.teams.of_day(namespace, (quota.name for quota in quotas)),)
    if group_by == BY_QUOTA:
        return [quota.name for quota in quotas]
    return (labels.get(group_by.removeprefix(LABEL_PREFIX), ""),)
