"""Implements `kubectl quota` without a subcommand, which shows a namespace's remaining quota or a list of quotas."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from copy import deepcopy
from typing import Final

from apis.garden.v1beta1.common.fields import quota_of, some_names
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.appliedquota import currency_of, with_currency
from apis.garden.v1beta1.quotas.budget import budget_metrics, limited_metrics
from apis.garden.v1beta1.reports.groupings import BY_QUOTA
from apis.garden.v1beta1.wire.quota import RawAnyQuota, RawAppliedQuota, RawQuota
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.garden.v1beta1.wire.usagereport import RawUsageRow
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.console.client.calls import ConsoleError, if_allowed
from quotaapi.console.client.team_roles import TEAM_ROLES
from quotaapi.console.model.limits import is_shared
from quotaapi.console.plugin.output.view import View, note
from quotaapi.console.plugin.quotas.eviction_table import print_evictions
from quotaapi.console.plugin.quotas.quota_summary import QuotaSummary, print_quota_list
from quotaapi.console.plugin.quotas.remaining import binding_warnings, print_remaining
from quotaapi.console.plugin.quotas.tree import print_tree
from quotaapi.console.plugin.refusals import mention_recent, print_urgent, read_recent
from quotaapi.console.plugin.scope import Choice, choice_words, chosen_quotas, warn_of_unread
from quotaapi.console.plugin.session import Session
from quotaapi.console.readers import quota_reader
from quotaapi.console.readers.division import Tree, read_trees
from quotaapi.console.readers.usage_reports import UsageQuery, read_currency, read_usage
from quotaapi.console.text.display import only_warns, unenforced
from quotaapi.console.text.names import full_name, quota_name_of

_NAMED_QUOTAS: Final = 3
"""The maximum number of quotas to name in a warning. Any others are only counted."""

_CHOOSE_NAMESPACE: Final = "Choose a namespace with -n NAMESPACE."


async def show(session: Session, view: View, only: Choice) -> None:
    """Prints any urgent refusals, and then the remaining quota of the session's namespace. Raises KubeError.

    If there are Quota objects in that namespace, they are listed afterwards, together with their child
    quotas. If the session covers all namespaces, or `only` selects specific quotas, just the list of quotas
    is printed.
    """
    quotas = await chosen_quotas(session, only)
    listed = await if_allowed(quota_reader.listed_bindings(session, session.namespace))
    only_lists_quotas = not session.namespace and quotas is not None
    applied = None
    # A list of quotas only needs these for the warnings about bindings.
    if not only and (not only_lists_quotas or listed != []):
        applied = await quota_reader.listed_applied(session, session.namespace)
    if quotas is None and applied is None:
        raise no_access("quotas", session)
    bindings = listed if listed and applied is not None else []
    for warning in binding_warnings(applied or (), bindings):
        note(f"Warning: {warning}")
    if only_lists_quotas:
        applied = None
    everything: list[RawAnyQuota] = [*(applied or ()), *(quotas or ())]
    warn_of_unenforced(everything)
    summaries = await read_summaries(session, quotas or (), only_totals=only_lists_quotas and not only)
    trees = await read_trees(session, quotas or ()) if session.namespace else []
    own_teams = await _led_teams(session) if applied else []
    refusals = [] if only else await read_recent(session, [*_with_usage(summaries, trees), *(applied or ())])
    print_urgent(session, view, refusals)
    if applied:
        await _print_namespaces(session, view, applied, bindings)
    _print_stored(session, view, summaries, applied or ())
    for tree in trees:
        print_tree(view, tree)
    await print_evictions(session, view, everything)
    mention_recent(session, view, refusals, own_teams)
    for team in own_teams:
        view.remark(f"To see the whole team, use `--quota {team}` with top, refusals or report.")
    await _explain_empty_output(session, only, everything)


async def _led_teams(session: Session) -> list[QuotaRef]:
    """Returns those of the user's teams whose reports they may read."""
    mine = await quota_reader.my_quotas(session)
    return [team for team in mine.teams if await quota_reader.quota_in_report(session, team)]


def _with_usage(summaries: Iterable[QuotaSummary], trees: Iterable[Tree]) -> Iterator[RawAnyQuota]:
    """Yields each shared Quota, and the AppliedQuotas of all other quotas. Their status contains the usage."""
    for tree in trees:
        yield from (with_currency(branch.quota, tree.currency) for branch in tree.branches if is_shared(branch.quota))
    for summary in summaries:
        if is_shared(summary.quota):
            yield with_currency(summary.quota, summary.currency)
        else:
            yield from summary.applied or ()


def _print_stored(
    session: Session, view: View, summaries: Sequence[QuotaSummary], applied: Sequence[RawAppliedQuota]
) -> None:
    # A quota that applies only to its own namespace has been shown already.
    shown = set(map(quota_name_of, applied))
    others = [
        summary for summary in summaries if full_name(summary.quota) not in shown or len(summary.applied or ()) > 1
    ]
    if applied and others:
        view.line(f"\nQuotas that are stored in {session.namespace}:")
    print_quota_list(view, others)


async def _explain_empty_output(session: Session, only: Choice, quotas: Sequence[RawAnyQuota]) -> None:
    if quotas:
        if not any(limited_metrics(quota["spec"]) for quota in quotas):
            note("These quotas have no limits or budgets. To see the usage, run `kubectl quota top`.")
    elif only:
        note(f"No quota in {place(session)} has the labels {only}.")
    elif session.namespace:
        note(f"No quota applies in {place(session)}. {await elsewhere(session, 'quotas')}")
    else:
        note("There are no quotas in any namespace.")


def place(session: Session) -> str:
    """Describes the session's namespace for use in a sentence, as in "the namespace blue" or "all namespaces"."""
    return f"the namespace {session.namespace}" if session.namespace else "all namespaces"


async def elsewhere(session: Session, plural: str) -> str:
    """Returns a hint for a command that has found nothing. It offers `-A` if the user may list all of `plural`."""
    if session.namespace and await session.may_list_all(plural):
        return "Choose another namespace with -n NAMESPACE, or all with -A."
    return _CHOOSE_NAMESPACE


def no_access(what: str, session: Session, only: Choice = None) -> ConsoleError:
    """Returns the error for a user who may not read `what`, such as "quotas", in the session's namespace."""
    if only:
        what += f" of {choice_words(only)}"
    advice = _CHOOSE_NAMESPACE if only else access_advice(session)
    return ConsoleError(f"You don't have access to {what} in {place(session)}. {advice}")


def no_access_to_report(what: str, session: Session, only: Choice = None) -> ConsoleError:
    """Like `no_access`, for a report that team leads and department admins can also read through their quota."""
    error = no_access(what, session, only)
    if only:
        return error
    return ConsoleError(f"{error.message} If you lead a team or a department, add --quota NAMESPACE/NAME.")


def access_advice(session: Session) -> str:
    """Returns the next step for a user who has no access to the session's namespace."""
    if session.namespace:
        return f"{TEAM_ROLES} Otherwise, choose another one with -n NAMESPACE."
    return _CHOOSE_NAMESPACE


def warn_of_unenforced(quotas: Iterable[RawAnyQuota]) -> None:
    """Warns about the Quotas and AppliedQuotas that a fault keeps from being enforced.

    Quotas with the same reason share a warning.
    """
    by_reason = defaultdict[str, list[str]](list)
    for name, reason in unenforced(quota for quota in quotas if not only_warns(quota)):
        by_reason[reason].append(name)
    for reason, names in by_reason.items():
        subject = "the quota" if len(names) == 1 else "each of the quotas"
        note(f"Warning: {subject} {some_names(names, _NAMED_QUOTAS)} {reason}.")


async def read_summaries(
    session: Session, quotas: Sequence[RawQuota], *, only_totals: bool = False
) -> list[QuotaSummary]:
    """Reads the usage and the quota requests of the given Quotas. Raises KubeError.

    Prints a warning for each quota whose usage the user may not read. With `only_totals`, the summaries of shared
    quotas may lack their AppliedQuotas, of which a company has thousands.
    """
    totals = await _shared_quotas(session) if only_totals else {}
    applied = await quota_reader.namespaces_of(session, [quota for quota in quotas if QuotaRef.to(quota) not in totals])
    quotas = [totals.get(QuotaRef.to(quota), quota) for quota in quotas]
    requests = await quota_reader.requests_for(session, quotas) or ()
    warn_of_unread(quotas, {*applied, *totals})
    currency = currency_of(*(found[0] for found in applied.values() if found))
    if not currency and any(COST in limited_metrics(quota["spec"]) for quota in quotas):
        currency = await read_currency(session, QuotaRef.to(quotas[0]))
    by_quota = defaultdict[QuotaRef, list[RawQuotaRequest]](list)
    for request in requests:
        by_quota[quota_of(request)].append(request)
    return [
        QuotaSummary(quota, applied.get(QuotaRef.to(quota)), by_quota[QuotaRef.to(quota)], currency) for quota in quotas
    ]


async def _shared_quotas(session: Session) -> dict[QuotaRef, RawQuota]:
    """Returns all shared Quotas with their current spending, or none if the user may not read the cluster's usage."""
    usage = await if_allowed(read_usage(session, UsageQuery(BY_QUOTA)))
    if usage is None or usage.subject:
        return {}
    rows = (row.body for row in usage.rows if "quota" in row.body and is_shared(row.body["quota"]))
    return {QuotaRef.to(row["quota"]): _with_current_spending(row, usage.body["observedTime"]) for row in rows}


def _with_current_spending(row: RawUsageRow, observed_time: str) -> RawQuota:
    """Returns the Quota in a row of a UsageReport. Its stored status only has the spending up to its last change."""
    quota = deepcopy(row["quota"])
    stored = budget_metrics(quota, "status")
    for limit in row["limits"]:
        if "spent" in limit and (use := stored.get(limit["metric"])):
            quota["status"]["budget"]["observedTime"] = observed_time
            use["spent"] = limit["spent"]
            use.pop("exhaustionTime", None)
            if "exhaustionTime" in limit:
                use["exhaustionTime"] = limit["exhaustionTime"]
    return quota


async def _print_namespaces(
    session: Session, view: View, applied: Sequence[RawAppliedQuota], bindings: Sequence[Object]
) -> None:
    requests = await quota_reader.listed_requests(session, session.namespace) or ()
    for number, namespace in enumerate(sorted(set(map(own_namespace, applied)))):
        if not session.namespace:
            view.line(("\n" if number else "") + f"In {namespace}:")
        print_remaining(
            view,
            [quota for quota in applied if own_namespace(quota) == namespace],
            [binding for binding in bindings if own_namespace(binding) == namespace],
            [request for request in requests if own_namespace(request) == namespace],
        )
