"""Renders views as HTML. The templates escape every value, and replace invisible characters with visible codes."""

import logging
import shlex
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Final

from aiohttp import web
from jinja2 import Environment, PackageLoader, StrictUndefined

from admission.quota.model.usage import encode
from apis.garden.v1beta1.common.amounts import PlainUnit
from apis.garden.v1beta1.common.fields import is_counting, some_names
from apis.garden.v1beta1.common.metric_names import COST, canonical_metric, canonical_name
from apis.garden.v1beta1.common.metric_nouns import amount_phrase, metric_noun, metric_title
from apis.garden.v1beta1.gardener.secretbindings import address_of, secret_of
from apis.garden.v1beta1.gardener.workers import MAX_MACHINES
from apis.garden.v1beta1.metering.cluster_reports import reports_for
from apis.garden.v1beta1.metering.member_namespaces import namespaces_condition
from apis.garden.v1beta1.metering.meter_status import ready_condition
from apis.garden.v1beta1.quotas.budget import deletion_sentence, unit_suffix
from apis.garden.v1beta1.quotas.enforcement import enforced_despite_warn
from apis.garden.v1beta1.quotas.period import Period
from apis.garden.v1beta1.quotas.quotarequest_conditions import outcome_of
from apis.meta.types.times import parse_rfc3339, time_or_none
from apis.meta.types.units import ZERO, Nanos
from quotaapi.console.client.calls import ConsoleError, WriteUnconfirmed
from quotaapi.console.client.error_messages import faults, refusal_faults
from quotaapi.console.model.bindings import has_access_ended
from quotaapi.console.model.charged import CLUSTER
from quotaapi.console.model.grant_effects import more_phrase, more_text
from quotaapi.console.model.limits import (
    applied_budgets,
    budgets_beside,
    declared_budgets,
    is_requestable,
    tightest_budgets,
    when_spent_text,
)
from quotaapi.console.model.unpriced import unpriced_warning
from quotaapi.console.model.usage_values import UsageRow
from quotaapi.console.readers import quota_reader
from quotaapi.console.readers.usage_reports import read_currency
from quotaapi.console.text.display import (
    amounts_words,
    estimate_text,
    relative_time,
    visible,
    why_not_enforced,
    with_full_stop,
)
from quotaapi.console.text.names import full_name, quota_name_of
from quotaapi.console.web.downloads import Download
from quotaapi.console.web.home import find_home
from quotaapi.console.web.models.bill_columns import change_text
from quotaapi.console.web.models.breakdowns import workloads_link
from quotaapi.console.web.models.budget_fields import WHEN_SPENT_LABELS
from quotaapi.console.web.models.consequences import no_address_text
from quotaapi.console.web.models.detail_columns import state_badge
from quotaapi.console.web.models.fit.needs import limit_texts, machine_facts
from quotaapi.console.web.models.form_fields import selector_text
from quotaapi.console.web.models.object_columns import enforcement
from quotaapi.console.web.models.price_fields import labels_text
from quotaapi.console.web.models.selections import MAX_NAMED
from quotaapi.console.web.visit import Screen, ViewFunction, Visit, read_form
from quotaapi.kube.errors import KubeError

BANNER: Final = web.AppKey("banner", str)

_LOG: Final = logging.getLogger(__name__)


async def render(view: ViewFunction, visit: Visit, *, live: bool) -> str:
    """Runs a view and returns its HTML, or an error page if the view fails. Raises a view's redirect or Download."""
    user = ""
    sent: dict[str, str] = {}
    try:
        user = await visit.user()
        if visit.posted:
            # Parsing a form is expensive, so it waits until the API server has accepted the user's token.
            sent = await read_form(visit.request)
            visit.form = dict(sent)
        await find_home(visit)
        visit.sees_meters = await visit.may("list", "meters")
        visit.has_profiles = await quota_reader.has_profiles(visit)
        visit.currency = await read_currency(visit)
        # Rendering can fail too, because templates draw the charts and compute the cells of tables.
        return screen_html(await view(visit), visit, user, live=live)
    except KubeError as error:
        # A failed read must not hide the warning that a change may have been stored.
        if not isinstance(visit.error, WriteUnconfirmed):
            visit.error = error
    except web.HTTPException, Download:
        raise
    except Exception:  # noqa: BLE001 -- a bug must not leave the user with a bare 500
        _LOG.exception("Cannot show %s", visit.request.rel_url.raw_path)
        visit.error = ConsoleError("An internal error occurred. The web UI's log has the details.", 500)
    return screen_html(Screen("error", sent=sent), visit, user, live=live)


def screen_html(screen: Screen, visit: Visit, user: str, *, live: bool) -> str:
    """Renders a view's result as a complete HTML document. `user` is the name to show in the header."""
    error = visit.error
    return _TEMPLATES.get_template(f"{screen.template}.html").render(
        screen.variables,
        visit=visit,
        faults=(refusal_faults(error) or faults(error, visit.visitor.client.server, visit.form)) if error else [],
        user=user,
        live=live,
        banner=visit.request.app.get(BANNER, ""),
        now=visit.clock(),
    )


def urgency(text: str, now: datetime) -> str:
    """Returns the warning level for an RFC 3339 deadline.

    The level is `over` if the deadline is within a day, `near` if it's within a week, and otherwise "".
    """
    if (deadline := time_or_none(text)) is None:
        return ""
    left = deadline - now
    return "over" if left < timedelta(days=1) else "near" if left < timedelta(weeks=1) else ""


def approver_command(user: str) -> str:
    """Returns the kubectl command that gives an administrator the role for deciding quota requests."""
    binding = ("clusterrolebinding", f"approver:{user.replace('/', '-').replace('%', '-') or 'USER'}")
    options = ("--clusterrole=quotaapi:approver", f"--user={user or 'USER'}")
    return shlex.join(("kubectl", "create", *binding, *options))


def usual_first[T](items: Iterable[T], attribute: str = "") -> list[T]:
    """Sorts the items so that well-known metrics come first. A metric is well-known if it has a display name.

    The items are either metric names, or objects that have a metric name in `attribute`.
    """
    named = ((getattr(item, attribute) if attribute else str(item), item) for item in items)
    return [item for _, item in sorted(named, key=lambda pair: metric_title(pair[0]) == pair[0])]


def highest_usage(rows: Iterable[UsageRow], metric: str) -> UsageRow | None:
    """Returns the row with the highest usage of a metric, or None if there are no rows."""
    return max(rows, key=lambda row: row.used.get(canonical_name(metric), 0), default=None)


def only_metrics(usage: Mapping[str, Nanos], names: Iterable[str]) -> dict[str, str]:
    """Returns the usage of the named metrics as Kubernetes quantities, leaving out amounts that are zero."""
    return encode({metric: usage.get(metric, ZERO) for metric in map(canonical_name, names)})


def _finalize(value: object) -> object:
    """Makes invisible characters in a template value visible.

    HTML from macros (a subclass of str) is left unchanged.
    """
    return visible(value) if type(value) is str else value


_TEMPLATES: Final = Environment(
    loader=PackageLoader("quotaapi.console.web"),
    autoescape=True,
    finalize=_finalize,
    undefined=StrictUndefined,
    auto_reload=False,
    trim_blocks=True,
    lstrip_blocks=True,
)
_TEMPLATES.filters.update(
    address=address_of,
    amount_phrase=amount_phrase,
    amounts=amounts_words,
    budgets=lambda quotas, now: tightest_budgets(applied_budgets(quotas, now)),
    budgets_beside=budgets_beside,
    budget_unit=unit_suffix,
    canonical_name=canonical_name,
    change=change_text,
    declared_budgets=declared_budgets,
    approver_command=approver_command,
    estimate=estimate_text,
    highest_usage=highest_usage,
    limit_texts=limit_texts,
    machine_facts=machine_facts,
    minute=lambda text: f"{parse_rfc3339(text).astimezone(UTC):%Y-%m-%d %H:%M} UTC",
    money=PlainUnit.of(COST).text,
    more_phrase=more_phrase,
    node_labels=labels_text,
    noun=metric_noun,
    only=only_metrics,
    outcome=outcome_of,
    plain_unit=PlainUnit.of,
    namespaces_match=namespaces_condition,
    qualified=full_name,
    quota=quota_name_of,
    ready_condition=ready_condition,
    reports_for=reports_for,
    relative_to=relative_time,
    secret=lambda binding: "/".join(secret_of(binding)),
    selector=selector_text,
    some_names=partial(some_names, most=MAX_NAMED),
    state_badge=state_badge,
    terms=more_text,
    titled=metric_title,
    unpriced_warning=unpriced_warning,
    urgency=urgency,
    usual_first=usual_first,
    when_spent=when_spent_text,
    deletion_sentence=deletion_sentence,
    why_not_enforced=why_not_enforced,
    with_full_stop=with_full_stop,
    workloads_link=workloads_link,
    enforcement=enforcement,
    enforced_despite_warn=enforced_despite_warn,
)
_TEMPLATES.tests.update(
    metric=lambda name: canonical_metric(name) is not None,
    requestable=is_requestable,
    ended=has_access_ended,
    counting=is_counting,
)
_TEMPLATES.globals.update(
    CLUSTER=CLUSTER,
    MAX_MACHINES=MAX_MACHINES,
    budget_periods=tuple(Period),
    no_address_text=no_address_text,
    WHEN_SPENT_LABELS=WHEN_SPENT_LABELS,
)
