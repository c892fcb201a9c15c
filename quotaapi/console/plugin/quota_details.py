"""Shows one quota in full, for `kubectl quota show NAME`."""

from apis.garden.v1beta1.appliedquota import currency_of
from apis.garden.v1beta1.budget import (
    DEFAULT_GRACE_PERIOD,
    WhenSpent,
    limited_metrics,
    when_spent_of,
)
from apis.garden.v1beta1.common import enforced_condition, quota_of, some_names
from apis.garden.v1beta1.metric_names import COST
from apis.garden.v1beta1.quota import parent_of, selector_of
from apis.meta.types.selectors import LabelSelector
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.console import reader
from quotaapi.console.calls import ConsoleError, if_allowed
from quotaapi.console.division import read_trees
from quotaapi.console.limits import applied_limits
from quotaapi.console.names import key_of
from quotaapi.console.plugin.eviction_table import print_evictions
from quotaapi.console.plugin.overview import elsewhere, place, read_summaries
from quotaapi.console.plugin.quota_summary import QuotaSummary, print_quotas
from quotaapi.console.plugin.remaining import SHARED_BY, print_each_limit
from quotaapi.console.plugin.request_view import request_row
from quotaapi.console.plugin.scope import chosen_quotas
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.tree import print_tree
from quotaapi.console.plugin.view import View
from quotaapi.console.plugin.words import suggestion
from quotaapi.kube.errors import Forbidden

_MAX_NAMESPACES = 30
"""The most namespaces that a terminal lists."""


async def find(session: Session, namespace: str, name: str) -> Object:
    """Returns a Quota or, to a member who may not read that, its AppliedQuota. Raises KubeError.

    Without a `namespace`, the quota must be in the session's namespace, or be the only one of its name that applies there.
    """
    applied = {quota_of(it): it for it in await if_allowed(session.list("appliedquotas")) or ()}
    key = (namespace, name)
    if not namespace:
        known = {*applied, *map(key_of, await reader.own_quotas(session))}
        named = known & {(session.namespace, name)} or {it for it in known if it[1] == name}
        if len(named) != 1:
            hint = suggestion(name, map("/".join, named or known)) or f" {elsewhere(session)}"
            count = "are several quotas" if named else "is no quota"
            raise ConsoleError(f"There {count} {name} in or for {place(session)}.{hint}")
        (key,) = named
    try:
        return (await chosen_quotas(session, key) or [])[0]
    except Forbidden:
        if key not in applied:
            raise
        return applied[key]


async def describe(session: Session, view: View, quota: Object) -> None:
    """Prints a Quota, or what an AppliedQuota tells of one. Raises KubeError."""
    if "quotaRef" in quota["spec"]:
        key = quota_of(quota)
        listed = await if_allowed(session.list("quotarequests"))
        requests = [it for it in listed or () if quota_of(it) == key]
        _print_facts(view, key, quota, "", currency_of(quota))
        print_each_limit(view, applied_limits([quota]), [quota])
    else:
        (sponsored,) = await read_summaries(session, [quota])
        requests = list(sponsored.requests)
        currency = await reader.currency(session, quotas=[quota])
        _print_facts(view, key_of(quota), quota, _namespaces(view, sponsored), currency)
        print_quotas(view, [sponsored])
        for tree in await read_trees(session, [quota]):
            print_tree(view, tree)
    await print_evictions(session, view, [quota])
    if requests:
        view.line("")
        rows = map(request_row, requests)
        view.narrowed(
            [{name: it[name] or "-" for name in it if name != "Quota"} for it in rows], keep=3
        )


def _namespaces(view: View, sponsored: QuotaSummary) -> str:
    names = sorted(map(own_namespace, sponsored.projects or ()))
    if not names and sponsored.projects is not None and selector_of(sponsored.quota) is not None:
        return "<none>: the quota selects no namespace"
    return some_names(names, _MAX_NAMESPACES if view.is_terminal else len(names))


def _print_facts(
    view: View, key: tuple[str, str], quota: Object, namespaces: str, currency: str
) -> None:
    spec = quota["spec"]
    selector = selector_of(quota)
    enforced = enforced_condition(quota)
    fields = {
        "Name": "/".join(key),
        "Scope": f"{spec['scope']}: {SHARED_BY[spec['scope']]}",
        "Part of": "/".join(parent_of(quota) or ()),
        "Selects": "" if selector is None else str(LabelSelector.of_object(selector)) or "<all>",
        "Namespaces": namespaces,
        "Machine types": ", ".join(spec.get("machineTypes", ())),
        "Action": spec.get("action", ""),
        "When spent": _eviction_words(quota),
        "Enforced": f"{enforced['status']}: {enforced['message']}" if enforced else "",
        "Contact": spec.get("contact", ""),
        "Currency": currency if COST in limited_metrics(spec) else "",
    }
    view.fields([(name, text) for name, text in fields.items() if text])
    view.line("")


def _eviction_words(quota: Object) -> str:
    if when_spent_of(quota) is not WhenSpent.EVICT:
        return ""
    notice = quota["spec"]["budget"].get("gracePeriod", DEFAULT_GRACE_PERIOD)
    return f"pods that spend the budget are evicted after a notice of {notice}"
