"""The two "Would it fit?" forms.

One checks a Shoot cluster, and the other checks amounts that the user enters directly, such as 4 GPUs. Both
get their answer by sending a QuotaReview to the server.
"""

import asyncio
from collections.abc import Sequence
from typing import Final, cast

from admission.meter_pricing.charged_metrics import meter_for
from admission.quota.model.usage import Usage, encode
from apis.garden.v1beta1.common.fields import Action, action_of
from apis.garden.v1beta1.common.metric_names import CLAIM_COUNT, COST
from apis.garden.v1beta1.gardener.shoot import DEFAULT_BINDING_KIND
from apis.garden.v1beta1.gardener.workers import OWN_VOLUMES, provider_of, workers_of
from apis.garden.v1beta1.metering.meter import PODS
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.meta.encoding import codec
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import Nanos
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.console.client.calls import ConsoleError, if_allowed, new_object, path_of
from quotaapi.console.client.error_messages import objections
from quotaapi.console.model.headroom import Headroom, bindings_of, headroom_of
from quotaapi.console.model.limits import AppliedBudget, applied_budgets, applied_limits
from quotaapi.console.readers import quota_reader
from quotaapi.console.web.models import fitting
from quotaapi.console.web.models.form_fields import Form, amounts, integer, name_suffix
from quotaapi.console.web.readers import pickers
from quotaapi.console.web.visit import Screen, Visit

_DEFAULTS: Final = {"binding": "", "machine": "", "volume": "", "least": "1", "most": "2", "size": "20"}
_MAX_GROUPS: Final = 3
_MAX_TYPES: Final = 6
"""Limits the search for alternative machine types, because each attempt costs a QuotaReview.

Only the most similar types are tried, and only for the first few worker groups.
"""


async def cluster(visit: Visit) -> Screen:
    """Shows the form that checks whether a Gardener cluster would fit within a namespace's quotas."""
    await visit.require("create", "quotareviews", visit.namespace)
    visit.form = _DEFAULTS | visit.form
    offers = await pickers.offers(visit)
    answer: dict[str, object] = {"review": None}
    if visit.posted:
        with visit.attempt():
            answer = await _answer(visit, await _described(visit.form), offers)
    bindings = await if_allowed(quota_reader.listed_bindings(visit, visit.namespace))
    sees_profiles = bool(offers) or await visit.may("list", "cloudprofiles")
    return Screen("fit", bindings=bindings, offers=offers, sees_profiles=sees_profiles, **answer)


async def _answer(visit: Visit, shoot: Object, offers: dict[str, Object]) -> dict[str, object]:
    """Sends a QuotaReview for the cluster, and returns the template variables that display the result."""
    review = await _review(visit, {"shoot": shoot})
    applied = await quota_reader.listed_applied(visit, visit.namespace) or []
    needs = fitting.needs_of_review(review, applied)
    headroom = fitting.headroom_of_review(review, applied)
    other_types = {}
    reason = ""
    # The review only lists quotas if the cluster is valid.
    if review.get("quotas") and not review["allowed"]:
        offer = offers.get(f"{text_at(shoot, 'spec', 'cloud', 'profile')}/{provider_of(shoot)}", {})
        other_types = await _other_types(visit, shoot, needs, headroom, offer.get("machineTypes", ()))
        reason = _reason(shoot)
    return {
        "review": review,
        "objections": [*fitting.too_fast(review), *objections(review)],
        "other_types": other_types,
        "reason": reason,
        **await _verdict(visit, needs, fitting.refusing_budgets(review, headroom)),
    }


async def plain_amounts(visit: Visit) -> Screen:
    """Shows the form that checks whether given amounts, such as 2 GPUs, would fit within a namespace's quotas."""
    await visit.require("create", "quotareviews", visit.namespace)
    applied = cast("list[RawAppliedQuota]", await visit.items("appliedquotas", visit.namespace))
    bindings = await if_allowed(quota_reader.listed_bindings(visit, visit.namespace)) or ()
    names = sorted(set[str]().union(*map(bindings_of, applied)))
    binding = visit.form.setdefault("binding", next(iter(names), ""))
    headroom = headroom_of(applied, binding, bindings)
    review: Object = {}
    needs: list[fitting.Need] = []
    unchecked: list[fitting.Need] = []
    if visit.posted:
        with visit.attempt():
            if binding not in ("", *names):
                raise ConsoleError.at("binding", "This binding has been changed or deleted. Choose one again")
            wanted = amounts(visit.form)
            review = await _review(visit, _question(wanted, binding, bindings))
            needs = fitting.needs_of_review(review, applied)
            if not visit.form.get(f"metrics[{COST}]"):
                unchecked = [need for need in needs if need.of.metric == COST and not need.missing]
                needs = [need for need in needs if need not in unchecked]
    return Screen(
        "fit_amounts",
        metrics=sorted({restriction.metric for restriction in (*applied_limits(applied), *applied_budgets(applied))}),
        bindings=names,
        headroom=headroom,
        review=review,
        cost_limits=[need.of for need in unchecked if action_of(need.of.quota) is Action.DENY],
        objections=[*fitting.too_fast(review), *objections(review)],
        has_bindings=bool(bindings),
        **await _verdict(visit, needs, fitting.refusing_budgets(review, headroom)),
    )


def _question(wanted: Usage, binding: str, bindings: Sequence[Object]) -> Object:
    """Returns the spec of the QuotaReview for the amounts in the form."""
    implied = {CLAIM_COUNT: NANOS}  # Every charged object is a claim, or has one.
    if any(nanos and meter_for(metric) == PODS for metric, nanos in wanted.items()):
        # Users can't read the prices, so pods are assumed to cost something.
        implied[COST] = Nanos(1)
    spec: Object = {"metrics": encode(implied | wanted)}
    if binding:
        kinds = (found["kind"] for found in bindings if found["metadata"]["name"] == binding)
        spec["secretBindingRef"] = {"kind": next(kinds, DEFAULT_BINDING_KIND), "name": binding}
    return spec


async def _verdict(visit: Visit, needs: Sequence[fitting.Need], spent: Sequence[AppliedBudget]) -> dict[str, object]:
    """Returns the template variables for `verdict.html`."""
    return {
        "needs": fitting.deciding(needs),
        "shortages": fitting.shortages(needs),
        "spent": spent,
        "may_ask": await visit.may("create", "quotarequests", visit.namespace),
        "suffix": name_suffix(),
    }


async def _review(visit: Visit, spec: Object) -> Object:
    question = new_object("QuotaReview", spec=spec)
    answer = await visit.call("POST", path_of("quotareviews", visit.namespace), question)
    status: Object = answer.body["status"]
    return status


def _reason(shoot: Object) -> str:
    """Returns the text that prefills the Reason field of a quota request for this cluster."""
    groups = [
        f"up to {worker['autoScalerMax']} machines of type {worker['machineType']}"
        for _, worker in workers_of(shoot)[:_MAX_GROUPS]
        if "autoScalerMax" in worker and "machineType" in worker
    ]
    return f"For a cluster with {', '.join(groups)}." if groups else "For a cluster."


async def _other_types(
    visit: Visit, shoot: Object, needs: Sequence[fitting.Need], headroom: Headroom, offered: Sequence[Object]
) -> dict[str, list[Object]]:
    """Finds alternative machine types for each worker group.

    A type is only returned if the cluster would be admitted with it.
    """
    types = {machine_type["name"]: machine_type for machine_type in offered}
    usable = fitting.allowed_types(offered, headroom)
    found = {}
    for _, worker in workers_of(shoot)[:_MAX_GROUPS]:
        own = worker.get("machineType", "")
        machines = worker.get("autoScalerMax")
        if own not in types or not isinstance(machines, int):
            continue  # these fields are left to a limit range's defaults
        admitted = []
        for machine in fitting.candidates(needs, usable, types[own], machines)[:_MAX_TYPES]:
            worker["machineType"] = machine["name"]
            if (await _review(visit, {"shoot": shoot}))["allowed"]:
                admitted.append(machine)
        worker["machineType"] = own
        if admitted:
            found[text_at(worker, "name")] = admitted
    return found


async def _described(form: Form) -> Object:
    """Returns the Shoot that the user pasted into the form or, if there is none, one built from the form's fields."""
    if "manifest" not in form:
        return _built(form)
    try:
        # Decoding may take a second.
        value = (await asyncio.to_thread(codec.decode_yaml, form["manifest"].encode())).value
    except codec.DecodeError as error:
        raise ConsoleError.at("manifest", f"This is not YAML or JSON: {error}") from error
    if not isinstance(value, dict):
        raise ConsoleError.at("manifest", "Paste the whole manifest of one cluster")
    if value.get("kind", "Shoot") != "Shoot":
        advice = "This is not a cluster. For pods and other objects, check their amounts instead"
        raise ConsoleError.at("manifest", advice)
    return value


def _built(form: Form) -> Object:
    """Builds a Shoot from the form.

    The region, zone and version are placeholders. The API requires them, but they don't affect the quota
    usage.
    """
    kind, _, binding = form["binding"].partition("/")
    profile, _, rest = form["machine"].partition("/")
    provider, _, machine = rest.partition("/")
    worker = {
        "name": "pool",
        "machineType": machine,
        "autoScalerMin": integer(form["least"]),
        "autoScalerMax": integer(form["most"]),
    }
    if provider not in OWN_VOLUMES:
        worker |= {"volumeType": form["volume"], "volumeSize": f"{form['size']}Gi"}
    cloud = {
        "profile": profile,
        "region": "any",
        "secretBindingRef": {"kind": kind, "name": binding},
        provider: {"workers": [worker], "zones": ["any"]},
    }
    spec = {"cloud": cloud, "kubernetes": {"version": "any"}}
    return new_object("Shoot", name="would-it-fit", spec=spec)
