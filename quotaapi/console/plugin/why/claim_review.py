"""Checks QuotaClaims and Shoots, which the server charges itself, without a meter."""

from typing import Final, cast

from admission.quota.model.usage import decode, difference
from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.common.metric_names import CLAIM_COUNT, canonical_name
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.metering.quotaclaim import binding_of, charged_of
from apis.garden.v1beta1.quotas.refusal_causes import OBJECTION, QUOTA_EXCEEDED, objections_of, shortages_of
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.group import GROUP
from apis.meta.types.quantity import NANOS, nanos_of
from apis.meta.unstructured import dict_at, group_of, own_namespace, text_at
from apis.meta.values import Object
from quotaapi.console.client.calls import new_object
from quotaapi.console.model.bindings import NO_BINDING, BindingRef
from quotaapi.console.model.headroom import headroom_of
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.why.lookup import Lookup
from quotaapi.console.plugin.why.manifest import is_contained, name_of, title_of
from quotaapi.console.plugin.why.needs import Doubt, Need
from quotaapi.kube.errors import Refused

_PREREQUISITES: Final = frozenset({GROUP, "admissionregistration.k8s.io", "Namespace", "Secret"})
"""The API groups and kinds of the objects that decide whether a Shoot is admitted."""


def is_charged_directly(obj: Object) -> bool:
    return obj["kind"] in ("Shoot", "QuotaClaim") and text_at(obj, "apiVersion").partition("/")[0] in ("", GROUP)


async def review_charged(session: Session, obj: Object) -> Object:
    """Returns the QuotaReview for a Shoot. For a claim, the result only has the `status`. Raises KubeError."""
    if obj["kind"] == "Shoot":
        return await session.create("quotareviews", new_object("QuotaReview", spec={"shoot": obj}))
    return {"status": await _review_claim(session, obj)}


async def need_of_charged(lookup: Lookup, obj: Object) -> Need:
    """Returns what a Shoot or a claim adds to the rest of its file. Raises KubeError."""
    session = lookup.session.within(own_namespace(obj))
    need = Need(title_of(obj), session.namespace)
    status = (await review_charged(session, obj))["status"]
    causes = status.get("causes", ())
    if shortages_of(causes) or objections_of(causes):
        need.causes += (cause for cause in causes if cause.get("reason") != QUOTA_EXCEEDED)
    elif not status["allowed"]:
        if titles := await _changed_prerequisites(lookup):
            need.doubts.append(Doubt(f"{status['reason']}. {', '.join(titles)} may change that."))
        else:
            need.causes.append({"reason": OBJECTION, "message": f"{need.title}: {status['reason']}"})
    for quota in status.get("quotas", ()):
        need.bound_quotas.add(QuotaRef(quota["namespace"], quota["name"]))
        for name, amounts in quota["metrics"].items():
            need.final[canonical_name(name)] = nanos_of(amounts["requested"])
    if obj["kind"] == "QuotaClaim":
        need.bound_quotas.update(map(quota_of, await quotas_of_claim(session, obj)))
        stored = (await session.find("quotaclaims", name_of(obj)) if name_of(obj) else None) or {}
        metrics = {name: str(amount) for name, amount in dict_at(obj, "spec", "metrics").items()}
        charge = decode(charged_of(stored | {"spec": {"metrics": metrics}}))
        need.final.update(difference(charge, decode(charged_of(stored))) if stored else charge | {CLAIM_COUNT: NANOS})
    need.enforced.update(need.final)
    return need


async def _changed_prerequisites(lookup: Lookup) -> list[str]:
    """Returns the titles of the file's new and changed objects that can end a Shoot's refusal, such as its binding."""
    titles = []
    for obj in lookup.manifest.objects:
        if is_charged_directly(obj) or _PREREQUISITES.isdisjoint((group_of(obj), obj["kind"])):
            continue
        # A manifest gives even a cluster-scoped object a namespace.
        given = obj | {"metadata": {key: value for key, value in obj["metadata"].items() if key != "namespace"}}
        if not is_contained(given, await lookup.stored_version(obj)):
            titles.append(title_of(obj))
    return titles


async def _review_claim(session: Session, claim: Object) -> Object:
    """Checks whether a claim would be admitted, using a dry run.

    The result has the fields `allowed`, `reason` and `causes`, like the status of a QuotaReview. If a claim
    with the same name already exists, the dry run updates its spec instead of creating it. Raises KubeError
    if the claim is refused for a reason other than a quota.
    """
    name = text_at(claim, "metadata", "name")
    stored = await session.find("quotaclaims", name) if name else None
    try:
        if stored is None:
            await session.dry_run("POST", "quotaclaims", "", claim)
        else:
            await session.dry_run("PUT", "quotaclaims", name, stored | {"spec": claim.get("spec")})
    except Refused as error:
        if not shortages_of(error.causes):
            raise
        return {"allowed": False, "reason": error.message, "causes": list(error.causes)}
    return {"allowed": True}


async def quotas_of_claim(session: Session, claim: Object) -> list[RawAppliedQuota]:
    """Returns the AppliedQuotas that a claim counts against.

    These are the quotas that select the claim's namespace. If the claim names a binding to a cloud account,
    the quotas listed in that binding are included too.
    """
    binding = BindingRef(*(binding_of(claim) or NO_BINDING))
    applied = cast("list[RawAppliedQuota]", await session.list("appliedquotas"))
    return list(headroom_of(applied, binding).quotas)
