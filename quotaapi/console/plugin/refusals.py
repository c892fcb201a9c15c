"""Reads and prints the recorded refusals, for `kubectl quota refusals`."""

from collections.abc import Sequence
from datetime import date, datetime, timedelta
from typing import Final

from apis.garden.v1beta1.common.fields import Action, some_names
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.reports.refusal import KEPT_DAYS
from apis.meta.table import age
from quotaapi.console.client.calls import if_allowed
from quotaapi.console.model.periods import DayRange
from quotaapi.console.plugin.output.view import GAP, Row, View, note
from quotaapi.console.plugin.scope import namespace_filter
from quotaapi.console.plugin.session import Session
from quotaapi.console.readers.refusals import OTHER_WORKLOADS, Refusal, RefusalQuery, read_refusals
from quotaapi.console.text.names import metric_word

_RANKED: Final = ("namespace", "workload", "action", "count", "metric", "requested", "last", "quota")
"""The columns from the most important to the least."""

_MIN_WORKLOAD_WIDTH: Final = 19


async def read(session: Session, only: QuotaRef | None, days: int | None) -> list[Refusal]:
    """Returns the refusals to show. Raises KubeError.

    If `only` names a quota, these are the refusals that it caused. Otherwise they are the refusals in the
    session's namespace, or in all namespaces if the session covers all. `days` is the number of days to
    cover, including today, or None for the server's default.
    """
    period = None if days is None else _last_days(session.clock().date(), days)
    query = RefusalQuery(period, only, namespace_filter(session, only) if only else session.namespace)
    found = await read_refusals(session, query)
    if found.partial_note:
        note(found.partial_note)
    return found.rows


async def mention_recent(session: Session, view: View) -> None:
    """Names the workloads that were refused in the last day, or their namespaces if the session covers all."""
    now = session.clock()
    query = RefusalQuery(_last_days(now.date(), 2), namespace=session.namespace)
    if (found := await if_allowed(read_refusals(session, query))) is None:
        return
    names = {
        (refusal.workload or OTHER_WORKLOADS) if session.namespace else refusal.namespace
        for refusal in found.rows
        if refusal.action is Action.DENY and now - refusal.last_time < timedelta(days=1)
    }
    if names:
        where = f"-n {session.namespace}" if session.namespace else "-A"
        view.remark(f"Refused in the last 24 hours: {some_names(names)}")
        view.remark(f"For details, run `kubectl quota refusals {where}`.")


def _last_days(today: date, days: int) -> DayRange:
    return DayRange(today - timedelta(min(days, KEPT_DAYS + 1) - 1), today)


def print_refusals(view: View, refusals: Sequence[Refusal], now: datetime, namespace: str) -> None:
    """Prints one row for each workload and day. The namespace column is omitted if all refusals are in `namespace`."""
    names_namespaces = any(refusal.namespace != namespace for refusal in refusals)
    rows = [
        ({"namespace": refusal.namespace} if names_namespaces else {}) | dict(_row(view, refusal, now))
        for refusal in refusals
    ]
    if view.is_terminal:
        _shorten_workloads(rows, view.width)
    view.narrowed(rows, keep=1, ranked=[name for name in _RANKED if name in rows[0]])
    if view.is_terminal and any(refusal.action is Action.WARN for refusal in refusals):
        note("Warn: these requests were admitted with a warning. Deny would refuse them.")
    if any(cause.metric and not cause.quota for refusal in refusals for cause in refusal.exceeded):
        note(
            "claims: the namespace reached its maximum number of pods and other metered objects. "
            "Delete some, or ask an administrator to set a higher limit for quotaclaims."
        )


def _shorten_workloads(rows: Sequence[dict[str, str]], terminal_width: int) -> None:
    """Truncates long workload names so that the table fits the terminal.

    Otherwise, one tenant could push the other columns off the screen by choosing a long name.
    """
    others = (name for name in rows[0] if name != "workload")
    taken = sum(max(len(name), *(len(row[name]) for row in rows)) + GAP for name in others)
    width = max(terminal_width - taken, _MIN_WORKLOAD_WIDTH)
    for row in rows:
        if len(row["workload"]) > width:
            row["workload"] = row["workload"][: width - 1] + "…"


def _row(view: View, refusal: Refusal, now: datetime) -> Row:
    quotas = [cause.quota for cause in refusal.exceeded]
    metrics = [metric_word(cause.metric) + ("(budget)" if cause.is_budget else "") for cause in refusal.exceeded]
    amounts = {metric: cause.max_requested or "-" for metric, cause in zip(metrics, refusal.exceeded, strict=True)}
    requested = list(amounts.values())
    if view.is_terminal:
        quotas = [quota.rpartition("/")[2] for quota in quotas]
        metrics = [metric.removeprefix("requests.") for metric in metrics]
    return {
        "workload": refusal.workload or OTHER_WORKLOADS,
        "quota": _listed(view, quotas),
        "metric": _listed(view, metrics),
        "requested": requested[0] if view.is_terminal else ",".join(requested),
        "action": refusal.action.value,
        "count": str(refusal.count),
        "last": age(refusal.body["lastTime"], now),
    }


def _listed(view: View, names: Sequence[str]) -> str:
    """Joins names with commas. On a terminal, it shows only the first name and the number of others."""
    first, *others = dict.fromkeys(name or "-" for name in names)
    if view.is_terminal and others:
        return f"{first}+{len(others)}"
    return ",".join((first, *others))
