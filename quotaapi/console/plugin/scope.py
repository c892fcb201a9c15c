"""Reads the quotas and reports that a command's flags select.

It also prints warnings if the user may not read some of them.
"""

from collections.abc import Container, Iterable
from dataclasses import replace
from typing import cast

from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.quota import parent_of
from apis.garden.v1beta1.wire.quota import RawQuota
from apis.meta.types.selectors import LabelSelector
from apis.meta.unstructured import dict_at
from quotaapi.console.client.calls import ConsoleError, if_allowed
from quotaapi.console.model.bill_values import Bill
from quotaapi.console.model.report_values import partial_note, scope_words
from quotaapi.console.model.usage_values import UsageReport
from quotaapi.console.plugin.output.view import note
from quotaapi.console.plugin.output.words import suggestion
from quotaapi.console.plugin.session import Session
from quotaapi.console.readers.bills import BillQuery, read_bill, read_quota_bills
from quotaapi.console.readers.quota_reader import quota_in_report
from quotaapi.console.readers.usage_reports import UsageQuery, read_quota_usages, read_usage
from quotaapi.console.text.names import full_name
from quotaapi.kube.errors import Forbidden

Choice = QuotaRef | LabelSelector | None
"""The value of `--quota` or of `-l`, or None if the user gave neither."""


def choice_words(only: QuotaRef | LabelSelector) -> str:
    """Describes the chosen quotas, for use in a sentence."""
    return str(only) if isinstance(only, QuotaRef) else f"a quota with the labels {only}"


def namespace_filter(session: Session, only: Choice) -> str:
    """Returns the namespace to which `-n` narrows `--quota`, or an empty string unless the user gave both."""
    return session.namespace if session.is_explicit and isinstance(only, tuple) else ""


async def chosen_quotas(session: Session, only: Choice = None) -> list[RawQuota] | None:
    """Returns the Quotas that `only` selects or, by default, all Quotas in the session's namespace.

    Returns None if `only` isn't given and the user may not list quotas. Raises KubeError if the selected
    quotas can't be read. For a single quota, permission to read its usage is enough.
    """
    if only is None:
        return cast("list[RawQuota] | None", await if_allowed(session.list("quotas")))
    if isinstance(only, LabelSelector):
        return [
            quota
            for quota in cast("list[RawQuota]", await session.list("quotas"))
            if only.matches(dict_at(quota, "metadata", "labels"))
        ]
    home = session.within(only[0])
    try:
        found = cast("RawQuota | None", await home.find("quotas", only[1]))
    except Forbidden:
        if (found := await quota_in_report(session, only)) is None:
            raise
    if found:
        return [found]
    name = str(only)
    others = await if_allowed(home.list("quotas")) or ()
    raise ConsoleError(f"There is no quota {name}.{suggestion(name, map(full_name, others))}")


async def chosen_bills(session: Session, only: Choice, query: BillQuery) -> list[Bill]:
    """Returns the bills for the quotas that `only` selects. Raises KubeError.

    If `only` is None, it returns the bills for the quotas in the session's namespace. If the session covers
    all namespaces, it returns the cluster-wide bill, provided that the user may read it. The result is empty
    if the user may not read any bill. A quota can be selected by name even if it has been deleted.
    """
    if only is not None:
        query = replace(query, namespace=namespace_filter(session, only))
        return [await read_bill(session, replace(query, quota=key)) for key in await _topmost(session, only)]
    if session.everywhere and (whole := await if_allowed(read_bill(session, query))):
        return [whole]
    return await read_quota_bills(session, query)


async def chosen_usages(session: Session, only: Choice, query: UsageQuery) -> list[UsageReport]:
    """Returns the usage reports for the quotas that `only` selects. Raises KubeError.

    If `only` is None, there is a report for the session's namespace or the whole cluster, and one for each quota
    that is stored in that namespace. The result is empty if the user may not read any of them. If they may read
    only a part, a note says which.
    """
    if only is not None:
        query = replace(query, namespace=namespace_filter(session, only))
        reports = [await read_usage(session, replace(query, quota=key)) for key in await _topmost(session, only)]
        for report in reports:
            if text := partial_note(scope_words(report.quota, query.namespace), [report.coverage]):
                note(text)
        return reports
    own = await if_allowed(read_usage(session, replace(query, namespace=session.namespace)))
    if own and session.everywhere:
        return [own]
    of_quotas = await read_quota_usages(session, query)
    reports = [own, *of_quotas] if own else of_quotas
    if text := partial_note(scope_words("", session.namespace), [report.coverage for report in reports]):
        note(text)
    return reports


async def _topmost(session: Session, only: QuotaRef | LabelSelector) -> list[QuotaRef]:
    """Returns the selected quotas, except those whose parent is selected too, because its reports include them."""
    if isinstance(only, QuotaRef):
        return [only]
    quotas = {QuotaRef.to(quota): quota for quota in await chosen_quotas(session, only) or ()}
    return [key for key, quota in quotas.items() if parent_of(quota) not in quotas]


def warn_of_unread(quotas: Iterable[RawQuota], read: Container[QuotaRef]) -> None:
    """Prints a warning for each quota whose usage is hidden from the user.

    `read` contains the quotas whose usage could be read. Each of the other `quotas` gets a warning.
    """
    for quota in quotas:
        if QuotaRef.to(quota) not in read:
            note(f"Warning: the usage of {full_name(quota)} is hidden, because you can't get quotas/usage.")
