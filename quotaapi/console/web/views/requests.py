"""The views that list, create, decide and withdraw QuotaRequests."""

import re
from dataclasses import replace
from functools import partial
from typing import Final, cast
from urllib.parse import parse_qsl, urlencode

from aiohttp import web

from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.common.metric_names import canonical_metric
from apis.garden.v1beta1.quotas.budget import budget_metrics
from apis.garden.v1beta1.quotas.quotadecision import DENY, GRANT, granted_terms, has_run_out, standing_decision
from apis.garden.v1beta1.quotas.quotarequest import is_granted
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.types.quantity import nanos_of
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.console.client.calls import ConsoleError, new_object, path_of
from quotaapi.console.model.grant_effects import companions, increases, more_text
from quotaapi.console.model.headroom import headroom_by_binding, lifetimes_under, quota_to_request
from quotaapi.console.model.limits import (
    applied_budgets,
    applied_limits,
    deletion_text,
    expiring_budgets,
    is_requestable,
    is_shared,
)
from quotaapi.console.readers import quota_reader
from quotaapi.console.readers.quota_reader import DecisionQuotas
from quotaapi.console.text.display import with_end
from quotaapi.console.text.names import metric_word, quota_name_of
from quotaapi.console.web import confirming
from quotaapi.console.web.confirming import Review
from quotaapi.console.web.models.differences import entered
from quotaapi.console.web.models.fit.increases import THEN
from quotaapi.console.web.models.form_fields import Form, name_suffix, terms, terms_form, terms_settings
from quotaapi.console.web.readers import listings
from quotaapi.console.web.views import start
from quotaapi.console.web.visit import Screen, Visit, fingerprint
from quotaapi.kube.errors import AlreadyExists, Forbidden, Refused

_MAX_CARRIED_REASON: Final = 400
"""The length up to which a reason is copied to the next request. A longer one might not fit into an address."""


async def index(visit: Visit) -> Screen:
    """Shows the list of quota requests.

    If the user can't list all requests and hasn't chosen a namespace yet, they are asked to choose one first.
    """
    complete = await visit.may("list", "quotarequests")
    if not (visit.home or complete):
        return await start.choose(visit)
    return Screen(
        "requests", complete=complete, requests=listings.table_of_requests(visit, await quota_reader.requests(visit))
    )


async def ask(visit: Visit) -> Screen:
    """Shows the form for requesting more of the quota in the query parameter `quota`.

    If that parameter is missing, the user chooses among the namespace's quotas that a request can raise,
    unless there is only one. Parameters that are named after fields fill those in.
    """
    await visit.require("create", "quotarequests", visit.namespace)
    applied = cast("list[RawAppliedQuota]", await visit.items("appliedquotas", visit.namespace))
    if name := visit.query.get("quota", ""):
        choices = [quota for quota in applied if quota_name_of(quota) == name]
        if not choices:
            raise ConsoleError(f"The quota {name} does not apply in {visit.namespace}.", 404)
    else:
        choices = list(filter(is_requestable, applied))
    if len(choices) != 1:
        suggested = quota_to_request(headroom_by_binding(applied))
        return Screen("ask_which", choices=choices, applied=applied, suggested=suggested)
    (quota,) = choices
    if not name:
        # The form must name its quota, because the namespace's quotas can change before it is sent.
        raise web.HTTPSeeOther(visit.request.rel_url.with_query(quota=quota_name_of(quota)))
    form = visit.form
    form.setdefault("suffix", name_suffix())
    review = None
    if visit.posted:
        with visit.attempt():
            review = await _send(visit, quota, _request(visit, quota))
    else:
        form |= {field: text for field, text in visit.query.items() if field.startswith("spec.")}
    return Screen(
        "ask",
        quota=quota,
        limits=applied_limits([quota]),
        budgets=applied_budgets([quota], visit.clock()),
        others=applied_limits(companions(quota, applied)),
        lifetimes=lifetimes_under(quota, applied),
        expiring=expiring_budgets([quota, *companions(quota, applied)]),
        deletion=deletion_text([quota, *companions(quota, applied)]),
        review=review,
    )


def _request(visit: Visit, quota: RawAppliedQuota) -> Object:
    """Returns the QuotaRequest that the form describes. Raises ConsoleError."""
    asked = terms(form := visit.form, "spec.")
    if not form.get("spec.reason"):
        raise ConsoleError.at("spec.reason", "This is required")
    if not any(asked[term] for term in asked if term != "expirationTime"):
        raise ConsoleError("Enter how much more you need.", 422)
    spec = {"quotaRef": quota["spec"]["quotaRef"], "reason": form["spec.reason"]}
    return new_object("QuotaRequest", name=f"{_topic(asked)}-{form['suffix']}", spec=spec | asked)


async def _send(visit: Visit, quota: RawAppliedQuota, request: Object) -> Review:
    """Creates the QuotaRequest and redirects, or returns the review that the user must confirm first."""
    write = partial(visit.call, "POST", path_of("quotarequests", visit.namespace), request)
    try:
        warnings = confirming.effects(await write(query=confirming.DRY_RUN))
        settings = terms_settings(request["spec"]) | {"Reason": request["spec"]["reason"]}
        review = Review(request, confirming.terms_of(quota), warnings, differences=entered(settings))
        if not confirming.goes_ahead(visit, review):
            return review
        await write()
    except AlreadyExists as error:
        # The name's random suffix is a hidden field of the form, so the user must have submitted this form
        # before.
        name = request["metadata"]["name"]
        advice = "To change it, withdraw it and send a new request."
        raise ConsoleError(f"You have already sent this request as {name}. {advice}", 409) from error
    raise web.HTTPSeeOther(_after_request(visit))


def _after_request(visit: Visit) -> str:
    """Returns the address of the next request that "Would it fit?" has prepared, or else of the namespace."""
    if not (further := visit.request.query.getall(THEN, [])):
        return f"/namespaces/{visit.namespace}?done=asked"
    fields = dict(parse_qsl(further[0]))
    if day := visit.form.get("spec.expirationTime"):
        fields["spec.expirationTime"] = day
    if len(reason := visit.form["spec.reason"]) <= _MAX_CARRIED_REASON:
        fields["spec.reason"] = reason
    query = [*fields.items(), *((THEN, later) for later in further[1:]), ("done", "asked-first")]
    return f"/namespaces/{visit.namespace}/ask?{urlencode(query)}"


def _topic(asked: Object) -> str:
    """Returns a prefix for the name of a new QuotaRequest.

    If the request is for a single metric, the prefix is the last word of that metric, such as "gpu".
    Otherwise it is "more".
    """
    metrics = [*asked["metrics"], *budget_metrics(asked)]
    words = re.findall("[a-z]+", metric_word(metrics[0]).lower()) if len(metrics) == 1 else []
    return words[-1] if words else "more"


async def decide(visit: Visit) -> Screen:
    """Shows one quota request. If the user may approve it, the view also has the form for granting or denying it."""
    request = await _readable_request(visit)
    review = None
    here = visit.namespace, visit.name
    quotas = await quota_reader.quotas_for_decision(visit, request)
    decision = {}
    is_over = has_run_out(request, visit.clock())
    if visit.posted:
        with visit.attempt():
            if is_over and visit.form.get("decision") != DENY:
                raise ConsoleError("Nothing was saved, because the request has run out.", 409)
            decision = _decision(visit.form, request)
            review = await _decide(visit, request, decision, quotas)
    else:
        visit.form = terms_form(_offered(request))
        if standing_decision(request):
            visit.form["message"] = request["status"].get("message", "")
    is_quota_owner = await visit.may("approve", "quotas", *quota_of(request))
    may_decide = is_quota_owner and not is_over and await visit.may("update", "quotarequests/approval", *here)
    warnings = await _warnings_as_requested(visit, request) if may_decide else []
    is_relied_on = is_granted(request) and any(
        is_shared(applied) for applied in quotas.applied if quota_of(applied) == quota_of(request)
    )
    raises = is_granted(request) or not (quotas.is_deleted or is_over)
    return Screen(
        "request",
        request=request,
        version=confirming.fingerprints(confirming.terms_of(request), _quota_terms(quotas), warnings),
        quotas=quotas,
        has_run_out=is_over,
        increases=increases(request, _offered(request), quotas.applied, quotas.unapplied) if raises else [],
        review=review,
        chosen=decision.get("decision", ""),
        terms_shown=_terms_fingerprint(visit.form),
        is_quota_owner=is_quota_owner,
        may_decide=may_decide,
        warnings=warnings,
        may_withdraw=(is_quota_owner or not is_relied_on) and await visit.may("delete", "quotarequests", *here),
    )


def _quota_terms(quotas: DecisionQuotas) -> object:
    return confirming.terms_of(*quotas.applied, *filter(None, [quotas.unapplied]))


async def _decide(visit: Visit, request: RawQuotaRequest, decision: Object, quotas: DecisionQuotas) -> Review:
    """Stores the decision and redirects, or returns the review that must be confirmed first."""
    path = _approval_path(visit)
    trial = await visit.call("PUT", path, decision, query=confirming.DRY_RUN)
    warnings = confirming.effects(trial)
    # The resourceVersion isn't used as a precondition, because a team could then keep its grant forever by
    # constantly changing the request.
    changed = "Someone has changed the decision in the meantime. Review it above, and then try again."
    confirming.require_unchanged(visit, confirming.terms_of(request), otherwise=changed)
    if decision["decision"] == GRANT:
        changed = "The quotas have changed in the meantime. Review the new limits above, and then try again."
        confirming.require_unchanged(visit, _quota_terms(quotas), otherwise=changed)
    effects = [] if confirming.has_seen(visit.form, "version", warnings) else warnings
    if is_granted(request):
        effects += _effects_on_grant(visit, request, decision)
    granted = granted_terms(decision, request) if decision["decision"] == GRANT else {}
    raised = increases(request, granted, quotas.applied, quotas.unapplied)
    effects += [increase.shortfall for increase in raised if increase.shortfall]
    settings = terms_settings(granted) | {"Message": decision["message"]}
    review = Review(decision, _quota_terms(quotas), effects, differences=entered(settings), trials=[trial])
    if not confirming.goes_ahead(visit, review):
        return review
    await visit.call("PUT", path, decision)
    raise web.HTTPSeeOther(f"{visit.request.path}?done=decided")


def _effects_on_grant(visit: Visit, request: RawQuotaRequest, decision: Object) -> list[str]:
    """Describes what a decision does to the request's existing grant."""
    old = _offered(request)
    new = granted_terms(decision, request) if decision["decision"] == GRANT else {}
    action = "replaces" if new else "takes back"
    effects = [f"This {action} what {visit.namespace} was granted: {with_end(more_text(old, visit.currency), old)}."]
    if new:
        effects.append(f"The new grant is {with_end(more_text(new, visit.currency), new)}.")
    if any(
        nanos_of(dict_at(new, *path).get(metric, "0")) < nanos_of(amount)
        for path in (("metrics",), ("budget", "metrics"))
        for metric, amount in dict_at(old, *path).items()
    ):
        effects.append("New workloads must fit the lower limit.")
    return effects


async def _warnings_as_requested(visit: Visit, request: RawQuotaRequest) -> list[confirming.Effect]:
    """Does a dry run of granting a quota request in full, and returns the server's warnings."""
    if is_granted(request):
        return []
    decision = {"metadata": {"uid": request["metadata"]["uid"]}, "decision": GRANT}
    try:
        trial = await visit.call("PUT", _approval_path(visit), decision, query=confirming.DRY_RUN)
    except Refused:
        # The user may want to grant different terms. If not, they will see this error when they submit the
        # form.
        return []
    return confirming.effects(trial)


def _approval_path(visit: Visit) -> str:
    return f"{path_of('quotarequests', visit.namespace, visit.name)}/approval"


async def _readable_request(visit: Visit) -> RawQuotaRequest:
    """Returns the QuotaRequest named in the URL.

    If the user may not read QuotaRequests, it is looked up among the requests for their own quotas and their
    department's.
    """
    try:
        return cast("RawQuotaRequest", await visit.named("quotarequests"))
    except Forbidden:
        if request := await quota_reader.managed_request(visit, visit.namespace, visit.name):
            return request
        raise


def _offered(request: RawQuotaRequest) -> Object:
    """Returns the values that prefill the decision form.

    These are the granted terms if there are any, and otherwise the requested ones.

    A metric can have several names. The result uses the name that the quota request uses.
    """
    found = request["status"]["granted"] if is_granted(request) else request["spec"]

    def renamed(*path: str) -> Object:
        names = {canonical_metric(name): name for name in dict_at(request, "spec", *path)}
        amounts = dict_at(found, *path).items()
        return {names.get(canonical_metric(name), name): amount for name, amount in amounts}

    budget = {"metrics": renamed("budget", "metrics")}
    return {**found, "metrics": renamed("metrics"), "budget": budget}


def _decision(form: Form, request: RawQuotaRequest) -> Object:
    """Builds the decision on a quota request from the submitted form.

    The decision includes the UID of the request that the user reviewed, so it can't apply to a new request
    with the same name.
    """
    # Enter presses the form's first button, which is Confirm while a decision is being reviewed. A user who has
    # edited the terms since then wants to change the grant, even if the review was about taking it back.
    is_edited = is_granted(request) and form.get("termsShown") != _terms_fingerprint(form)
    chosen = form.get("decision", GRANT if is_edited else form.get("chosen", ""))
    decision: Object = {
        "metadata": {"uid": form.get("uid", "")},
        "decision": chosen,
        "message": form.get("message", ""),
    }
    if decision["decision"] == GRANT:
        decision |= {"additionalLifetimeDays": 0, "budget": {"metrics": {}}} | terms(form)
        for known in (request["spec"], _offered(request)):
            if "expirationTime" in decision and form["expirationTime"] == terms_form(dict(known))["expirationTime"]:
                decision["expirationTime"] = known["expirationTime"]  # the field does not show the time of day
    is_reversed = standing_decision(request) not in ("", chosen)
    if is_reversed and decision["message"].split() == request["status"].get("message", "").split():
        # The form was prefilled with this message, which explains the opposite decision.
        decision["message"] = ""
    return decision


def _terms_fingerprint(form: Form) -> str:
    """Returns a fingerprint of the amounts, the days and the date in the decision form."""
    fields = ("metrics[", "budget.metrics[", "additionalLifetimeDays", "expirationTime")
    return fingerprint({name: text for name, text in form.items() if text and name.startswith(fields)})


async def withdraw(visit: Visit) -> Screen:
    """Asks the user to confirm that they want to withdraw a quota request, and then deletes the request."""
    here = visit.namespace, visit.name
    await visit.require("delete", "quotarequests", *here)
    request = await visit.named("quotarequests")
    path = path_of("quotarequests", *here)
    review = Review("withdraw", confirming.terms_of(request))
    with visit.attempt():
        if is_granted(request):
            trial = await visit.call("DELETE", path, query=confirming.DRY_RUN)
            review = replace(review, effects=confirming.effects(trial), trials=[trial])
        if visit.posted:
            confirming.require_confirmed(visit, review)
            preconditions = {name: request["metadata"][name] for name in ("uid", "resourceVersion")}
            await visit.call("DELETE", path, {"preconditions": preconditions})
            raise web.HTTPSeeOther(f"/namespaces/{visit.namespace}?done=withdrawn")
    return Screen("withdraw", request=request, review=review)
