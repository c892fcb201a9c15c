"""Reads the bill for the plugin and the web UI, through whichever endpoint the user is allowed to use.

The server offers the same data at three endpoints, each of which requires a different RBAC permission:

    bills                                   the whole bill, including deleted namespaces and quotas
    namespaces/NS/bills                     one namespace, from the day on which it was created
    namespaces/NS/quotas/NAME/usage         the spending under one existing quota

A query tries them from the widest to the narrowest. A user who can only read certain quotas gets a separate
bill for each of them. If the user can read both a quota and its child quota, the child is left out, because
the parent's bill covers it. The remaining bills can still overlap, so clients never add them up.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from dataclasses import dataclass, replace
from datetime import date
from typing import Final, TypeVar

from apis.garden.v1beta1.bill import BILL, BY_NAMESPACE, DAY
from apis.garden.v1beta1.quota import parent_of
from quotaapi.console.bill_values import Bill, parse_bill
from quotaapi.console.calls import if_allowed, if_readable, path_of
from quotaapi.console.names import namespace_and_name
from quotaapi.console.periods import DayRange
from quotaapi.console.reader import Asker, QuotaKey, divisible_quotas, own_quotas
from quotaapi.console.reads import BillRead
from quotaapi.console.usage_reports import usage_path
from quotaapi.kube.errors import Forbidden

T = TypeVar("T")

PRESENT: Final = DayRange(date(2999, 12, 31), date(2999, 12, 31))
"""A period in the far future, which has no spending.

Request it to get the current usage and the server's time without making the server read any history.
"""


@dataclass(frozen=True, slots=True)
class ObjectGrouping:
    """The parameters that ask the server to group objects, for example by workload.

    The server returns the `limit` groups that use the most of the metric `sort_by`. If `within` is set, for
    example to `label:owner=ada`, only the objects that match it are grouped.
    """

    by: str
    sort_by: str
    limit: int
    within: str = ""

    @property
    def parameters(self) -> dict[str, str]:
        return {
            "objectsBy": self.by,
            "within": self.within,
            "sortBy": self.sort_by,
            "maxGroups": str(self.limit),
        }


@dataclass(frozen=True, slots=True)
class BillQuery:
    """The parameters of a request for the bill. Without a `period`, it covers the server's current month up
    to today.

    `quota`, `namespace`, `label` and `metrics` are optional filters. `label` has the form `KEY=VALUE`.
    """

    period: DayRange | None = None
    group_by: str = BY_NAMESPACE
    quota: QuotaKey | None = None
    namespace: str = ""
    label: str = ""
    by_day: bool = False
    metrics: tuple[str, ...] = ()
    objects: ObjectGrouping | None = None
    outlook: bool = False


def scope_of(bill: Bill) -> BillQuery:
    """Returns a query that is limited to the same quota and namespace as the bill."""
    namespace, _, name = bill.quota.partition("/")
    return BillQuery(quota=(namespace, name) if name else None, namespace=bill.namespace)


async def read_bill(asker: Asker, query: BillQuery, *, past: bool = False) -> Bill:
    """Fetches the bill for a query. If the bill has several pages, use `later_pages` to read the rest.

    Set `past` if the bill doesn't need to be fresh, for example because it is about past days. The web UI
    then caches it for as long as possible.

    Raises Forbidden if none of the user's permissions covers the query, and KubeError for other failures.
    """
    return await _first_allowed(asker, query, {}, past, home=asker.home)


async def later_pages(asker: Asker, query: BillQuery, first: Bill) -> AsyncIterator[Bill]:
    """Yields the pages of a bill that follow the page `first`.

    If the query returned several partial bills, `first` may be any one of them.
    """
    scope = scope_of(first)
    query = replace(query, quota=scope.quota, namespace=scope.namespace)
    page = first
    while page.next_page:
        page = await _first_allowed(
            asker, query, {"continue": page.next_page}, past=True, home=asker.home
        )
        yield page


async def read_bills(asker: Asker, query: BillQuery, *, past: bool = False) -> list[Bill]:
    """Returns as much of the bill as the user may read.

    Normally the list contains a single bill. If the user may not read that bill, they get partial bills
    instead: one for their own namespace, and those that `read_quota_bills` returns. Raises Forbidden if they
    may not read the partial bills either.
    """
    try:
        return [await read_bill(asker, query, past=past)]
    except Forbidden:
        if query.quota:
            raise
        bills = await read_quota_bills(asker, query, past=past)
        if asker.home and not query.namespace:
            at_home = replace(query, namespace=asker.home)
            own = await if_allowed(read_bill(asker, at_home, past=past))
            if own is not None and (own.rows or own.in_use or not bills):
                bills.append(own)
        if not bills:
            raise
        return bills


async def read_quota_bills(
    asker: Asker, query: BillQuery, *, past: bool = False, divisible: bool = True
) -> list[Bill]:
    """Returns a separate bill for each quota that the user may read.

    A quota is skipped if the bill of one of its ancestors already includes it. If `divisible` is true, the
    quotas under which the user may create child quotas are tried too.
    """
    return await read_topmost_quotas(
        asker,
        lambda quota: _first_allowed(asker, replace(query, quota=quota), {}, past, home=""),
        divisible=divisible,
    )


async def read_topmost_quotas(
    asker: Asker, read: Callable[[QuotaKey], Awaitable[T]], *, divisible: bool = True
) -> list[T]:
    """Calls `read` for the top-most quotas that the user may read, and returns the results.

    The search goes down each quota tree. If `read` succeeds for a quota, that quota's descendants are
    skipped. Otherwise its children are tried. `read` must therefore only succeed if its result covers the
    whole quota, and not just one namespace.

    The search starts at these quotas:

    * The quotas that the user may list, if they have no parent.
    * The parents that are missing from that list. For example, a department admin can't list their
      department's quota, but may read its usage.
    * If `divisible` is true, the quotas under which the user may create children.

    Set `divisible` to false if the user has asked about one namespace. An administrator may create children
    under every quota, so their search would otherwise cover the whole cluster.
    """
    parents = {namespace_and_name(quota): parent_of(quota) for quota in await own_quotas(asker)}
    departments = await divisible_quotas(asker) if divisible else ()
    outside = {*filter(None, parents.values()), *departments} - parents.keys()
    waiting = sorted({*outside, *(key for key, parent in parents.items() if not parent)})
    answers = []
    while waiting:
        key = waiting.pop(0)
        answer = await if_readable(read(key))
        if answer is None:
            waiting += sorted(child for child, parent in parents.items() if parent == key)
        else:
            answers.append(answer)
    return answers


async def _first_allowed(
    asker: Asker, query: BillQuery, extra: dict[str, str], past: bool, *, home: str
) -> Bill:
    """Tries each endpoint that can answer the query, and returns the first bill that the user is
    allowed to read.

    If the query is for a whole quota, the last attempt asks only for what the namespace `home` has spent
    under that quota. Pass an empty `home` to skip that attempt.

    Raises Forbidden if all attempts are forbidden. If the query names a quota or a namespace, the error is
    about that quota or namespace.
    """
    refusals = []
    for path, scope, namespace in _places(query, home):
        parameters = _common_parameters(query) | scope | extra
        given = tuple((name, value) for name, value in parameters.items() if value)
        try:
            listing = await asker.fetch(BillRead(asker.visitor, path, given, past))
        except Forbidden as error:
            refusals.append(error)
            continue
        quota = "/".join(query.quota or ())
        return parse_bill(
            listing.items[0], quota=quota, namespace=namespace, next_page=listing.next_page
        )
    # The first refusal is about the whole bill, and the second about the quota or namespace that was asked for.
    raise refusals[1] if len(refusals) > 1 else refusals[0]


def _places(query: BillQuery, home: str) -> Iterator[tuple[str, dict[str, str], str]]:
    """Yields the endpoints that can answer a bill query.

    Each endpoint is a tuple (URL path, query parameters, namespace). The parameters are specific to that
    endpoint. If the namespace is set, the response covers only that namespace.
    """
    quota = "/".join(query.quota or ())
    yield path_of(BILL.plural), {"quota": quota, "namespace": query.namespace}, query.namespace
    if query.quota:
        scope = {"include": "bill", "project": query.namespace}
        yield usage_path(*query.quota), scope, query.namespace
    # A user who asks about a quota gets their own namespace's share of it.
    if namespace := query.namespace or (home if query.quota else ""):
        yield path_of(BILL.plural, namespace), {"quota": quota}, namespace


def _common_parameters(query: BillQuery) -> dict[str, str]:
    return {
        **(query.period.parameters if query.period else {}),
        "label": query.label,
        "groupBy": query.group_by,
        "interval": DAY if query.by_day else "",
        "outlook": "true" if query.outlook else "",
        "metrics": ",".join(query.metrics),
        **(query.objects.parameters if query.objects else {}),
    }
