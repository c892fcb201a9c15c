"""Shows what is left in a project and how full a sponsor's quotas are, for `kubectl quota` without a command."""

from collections.abc import Iterable, Sequence

from apis.garden.v1beta1.budget import limited_metrics
from apis.garden.v1beta1.common import quota_of
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.console import reader
from quotaapi.console.calls import ConsoleError, if_allowed
from quotaapi.console.display import unenforced
from quotaapi.console.division import read_trees
from quotaapi.console.names import full_name, key_of, quota_name_of
from quotaapi.console.plugin.eviction_table import print_evictions
from quotaapi.console.plugin.quota_summary import QuotaSummary, print_quotas
from quotaapi.console.plugin.remaining import binding_warnings, print_remaining
from quotaapi.console.plugin.scope import Choice, chosen_quotas, warn_of_unread
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.tree import print_tree
from quotaapi.console.plugin.view import View, note


async def show(session: Session, view: View, only: Choice) -> None:
    """Prints what applies to the session's namespace, and then the other quotas that are stored in it.

    For all namespaces, or for `only` the chosen quotas, it prints just the sponsor's view. Divided quotas follow as trees.
    """
    quotas = await chosen_quotas(session, only)
    applied = None if only else await if_allowed(session.list("appliedquotas"))
    if quotas is None and applied is None:
        raise ConsoleError(f"You may not see quotas in {place(session)}. {elsewhere(session)}")
    listed = await if_allowed(reader.listed_bindings(session, session.namespace))
    bindings = listed if listed and applied is not None else []
    for warning in binding_warnings(applied or (), bindings):
        note(f"Warning: {warning}")
    if not session.namespace and quotas is not None:
        applied = None
    warn_of_unenforced([*(applied or ()), *(quotas or ())])
    if applied:
        await _print_projects(session, view, applied, bindings)
    # A project's quota for itself has been shown already.
    shown = {quota_name_of(each) for each in applied or ()}
    sponsored = await read_summaries(session, quotas or ())
    sponsored = [
        it for it in sponsored if full_name(it.quota) not in shown or (it.projects or ())[1:]
    ]
    if applied and sponsored:
        view.line(f"\nThe quotas that {session.namespace} sponsors:")
    print_quotas(view, sponsored)
    for tree in await read_trees(session, quotas or ()):
        print_tree(view, tree)
    await print_evictions(session, view, [*(applied or ()), *(quotas or ())])
    specs = [each["spec"] for each in (*(applied or ()), *(quotas or ()))]
    if specs and not any(map(limited_metrics, specs)):
        note("No metric is limited. `kubectl quota top` shows what is used.")
    if only and not specs:
        note(f"No quota in {place(session)} has the labels {only}.")
    elif not specs:
        nothing = f"No quota applies in {place(session)}. {elsewhere(session)}"
        note(nothing if session.namespace else "There are no quotas in any namespace.")


def place(session: Session) -> str:
    return f"the namespace {session.namespace}" if session.namespace else "all namespaces"


def elsewhere(session: Session) -> str:
    """Returns the hint for a user who has found nothing."""
    if session.namespace:
        return "Choose another with -n NAMESPACE, or all with -A."
    return "Choose one with -n NAMESPACE."


def warn_of_unenforced(quotas: Iterable[Object]) -> None:
    """Says which of these Quotas and AppliedQuotas are not enforced, and why."""
    for name, why in unenforced(quotas):
        note(f"Warning: the quota {name} {why}.")


async def read_summaries(session: Session, quotas: Sequence[Object]) -> list[QuotaSummary]:
    projects = await reader.projects_of(session, quotas)
    requests = await reader.requests_for(session, quotas) or ()
    warn_of_unread(quotas, projects)
    return [
        QuotaSummary(quota, projects.get(key), [it for it in requests if quota_of(it) == key])
        for key, quota in zip(map(key_of, quotas), quotas, strict=True)
    ]


async def _print_projects(
    session: Session, view: View, applied: Sequence[Object], bindings: Sequence[Object]
) -> None:
    requests = await if_allowed(session.list("quotarequests")) or ()
    for number, namespace in enumerate(sorted(set(map(own_namespace, applied)))):
        if not session.namespace:
            view.line(("\n" if number else "") + f"In {namespace}:")
        parts = (applied, bindings, requests)
        print_remaining(
            view, *([it for it in part if own_namespace(it) == namespace] for part in parts)
        )
