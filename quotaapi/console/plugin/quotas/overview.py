"""Implements `kubectl quota` without a subcommand, which shows a namespace's remaining quota or a list of quotas."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from apis.garden.v1beta1.common.fields import quota_of, some_names
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.gardener.shoot import SHOOT
from apis.garden.v1beta1.quotas.appliedquota import currency_of, with_currency
from apis.garden.v1beta1.quotas.budget import limited_metrics
from apis.garden.v1beta1.reports.groupings import BY_QUOTA
from apis.garden.v1beta1.wire.quota import RawAnyQuota, RawAppliedQuota, RawQuota
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.console.client.calls import ConsoleError, if_allowed, if_readable
from quotaapi.console.client.team_roles import TEAM_ROLES
from quotaapi.console.model.limits import is_shared
from quotaapi.console.plugin.output.view import View, note
from quotaapi.console.plugin.quotas.eviction_table import print_evictions
from quotaapi.console.plugin.quotas.next_expirations import print_next_expirations
from quotaapi.console.plugin.quotas.quota_summary import QuotaSummary, print_quota_list
from quotaapi.console.plugin.quotas.remaining import binding_warnings, print_remaining
from quotaapi.console.plugin.refusals import other_refusals, print_urgent, read_recent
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

    The quotas that the user manages there are listed afterwards. If the session covers all namespaces, or `only`
    selects specific quotas, just the list of quotas is printed.
    """
    quotas = await chosen_quotas(session, only)
    listed = await if_allowed(quota_reader.listed_bindings(session, session.namespace))
    only_lists_quotas = not session.namespace and quotas is not None
    applied = None if only or only_lists_quotas else await quota_reader.listed_applied(session, session.namespace)
    if quotas is None and applied is None:
        raise no_access("quotas", session)
    existing = quotas if only_lists_quotas and not only else applied
    bindings = listed if listed and existing is not None else []
    for warning in binding_warnings(existing or (), bindings):
        view.warn(warning)
    everything: list[RawAnyQuota] = [*(applied or ()), *(quotas or ())]
    warn_of_unenforced(view, everything)
    summaries = await read_summaries(session, quotas or (), only_totals=only_lists_quotas and not only)
    trees = await read_trees(session, quotas or ()) if session.namespace else []
    own_teams = await _led_teams(session) if applied else []
    refusals = [] if only else await read_recent(session, [*_with_usage(summaries, trees), *(applied or ())])
    print_urgent(session, view, refusals)
    if applied:
        await _print_namespaces(session, view, await _own_team_first(session, applied), bindings)
    if session.namespace and not only and (listed or any(quota["status"].get(SHOOT.plural) for quota in applied or ())):
        await print_next_expirations(session, view)
    has_evictions = await print_evictions(session, view, everything)
    managed = _not_yet_shown(summaries, () if only else trees, applied or ())
    if managed and (applied or has_evictions):
        view.remark("")
    hints = [*other_refusals(session, refusals, own_teams), *_hints(trees, own_teams)]
    print_quota_list(view, managed, first={tree.root.name for tree in trees}, hints=hints)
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


def _not_yet_shown(
    stored: Sequence[QuotaSummary], trees: Iterable[Tree], applied: Iterable[RawAppliedQuota]
) -> list[QuotaSummary]:
    """Returns the stored quotas and their departments, without those that the remaining quota already covers."""
    departments = (QuotaSummary(tree.root.quota, None, currency=tree.currency) for tree in trees)
    by_name = {full_name(summary.quota): summary for summary in (*departments, *stored)}
    shown = set(map(quota_name_of, applied))
    return [summary for name, summary in by_name.items() if name not in shown or len(summary.applied or ()) > 1]


def _hints(trees: Sequence[Tree], teams: Iterable[QuotaRef]) -> Iterator[str]:
    if trees:
        name = trees[0].root.name if len(trees) == 1 else "NAME"
        yield f"For the tree of child quotas, run `kubectl quota show {name}`."
    for team in teams:
        yield f"For the whole team, add `--quota {team}` to top, refusals or report."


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


def warn_of_unenforced(view: View, quotas: Iterable[RawAnyQuota]) -> None:
    """Warns about the Quotas and AppliedQuotas that a fault keeps from being enforced.

    Quotas with the same reason share a warning.
    """
    by_reason = defaultdict[str, list[str]](list)
    for name, reason in unenforced(quota for quota in quotas if not only_warns(quota)):
        by_reason[reason].append(name)
    for reason, names in by_reason.items():
        subject = "the quota" if len(names) == 1 else "each of the quotas"
        view.warn(f"{subject} {some_names(names, _NAMED_QUOTAS)} {reason}.")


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
    """Returns the shared Quotas that have namespaces, with their spending, if the user may read the cluster's usage."""
    usage = await if_allowed(read_usage(session, UsageQuery(BY_QUOTA)))
    if usage is None or usage.subject:
        return {}
    quotas = (row.body["quota"] for row in usage.rows if "quota" in row.body and row.body.get("namespaceCount") != 0)
    return {QuotaRef.to(quota): quota for quota in quotas if is_shared(quota)}


async def _own_team_first(session: Session, applied: Sequence[RawAppliedQuota]) -> list[RawAppliedQuota]:
    """Puts child quotas before their parents. AppliedQuotas don't name a parent, but the usage report has the order."""
    usage = None
    if session.namespace and len(applied) > 1:
        usage = await if_readable(read_usage(session, UsageQuery(namespace=session.namespace)))
    parents_first = usage.rows[0].quotas if usage and usage.rows else ()
    positions = {name: position for position, name in enumerate(parents_first)}
    return sorted(applied, key=lambda quota: -positions.get(quota_name_of(quota), len(positions)))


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
