"""The page of "Would it fit?" for a Gardener cluster. A QuotaReview gives the answer."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final

from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.gardener.workers import OWN_VOLUMES, provider_of, workers_of
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.meta.abridging import shortened
from apis.meta.encoding import codec
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.console.client.calls import ConsoleError, if_allowed, new_object
from quotaapi.console.model.review import Answer
from quotaapi.console.readers import quota_reader
from quotaapi.console.text.display import missing_quotas
from quotaapi.console.web.models.fit.needs import needs_of_review
from quotaapi.console.web.models.form_fields import Form, integer, name_suffix
from quotaapi.console.web.readers import pickers, verdicts
from quotaapi.console.web.visit import Screen, Visit

_DEFAULTS: Final = {"binding": "", "machine": "", "volume": "", "least": "1", "most": "2", "size": "20"}
_MAX_GROUPS: Final = 3
"""The maximum number of worker groups that the reason of a quota request describes."""


async def cluster(visit: Visit) -> Screen:
    """Shows the form that checks whether a Gardener cluster would fit within a namespace's quotas."""
    await visit.require("create", "quotareviews", visit.namespace)
    visit.form = _DEFAULTS | visit.form
    offers = await pickers.offers(visit)
    applied = await quota_reader.listed_applied(visit, visit.namespace)
    answer: dict[str, object] = {"answer": None}
    # The form has two parts, and sends both so that neither is reset. The first part's button has a name.
    is_pasted = "manifest" in visit.form and "described" not in visit.form
    if visit.posted:
        with visit.attempt():
            shoot = await _pasted(visit.form, visit.namespace) if is_pasted else _built(visit.form, offers)
            answer = await _answer(visit, shoot, offers, applied or [])
    stored = await if_allowed(quota_reader.listed_bindings(visit, visit.namespace)) or ()
    bindings = verdicts.usable_bindings(stored, applied)
    sees_profiles = bool(offers) or await visit.may("list", "cloudprofiles")
    must_choose = not verdicts.are_alike(bindings.values())
    return Screen(
        "fit",
        bindings=bindings,
        stored_bindings=stored,
        missing=[] if applied is None else missing_quotas(stored, applied),
        must_choose=must_choose,
        is_pasted=is_pasted,
        offers=offers,
        sees_profiles=sees_profiles,
        **answer,
    )


async def _answer(
    visit: Visit, shoot: Object, offers: Mapping[str, Object], applied: Sequence[RawAppliedQuota]
) -> dict[str, object]:
    """Sends a QuotaReview for the cluster, and returns the template variables that display the result."""
    review = await verdicts.review(visit, new_object("QuotaReview", spec={"shoot": shoot}))
    offered = {}
    reason = ""
    # The review only lists quotas if the cluster is valid.
    if "quotas" in review and not review["allowed"]:
        offer = offers.get(f"{text_at(shoot, 'spec', 'cloud', 'profile')}/{provider_of(shoot)}", {})
        offered = {machine["name"]: machine for machine in offer.get("machineTypes", ())}
        reason = _reason(shoot)
    verdict = await verdicts.verdict(visit, Answer.of(review), needs_of_review(review, applied), applied)
    return {"review": review, "machine_types": offered, "reason": reason, **verdict}


def _reason(shoot: Object) -> str:
    """Returns the text that prefills the Reason field of a quota request for this cluster."""
    groups = [
        f"up to {worker['autoScalerMax']} machines of type {worker['machineType']}"
        for _, worker in workers_of(shoot)[:_MAX_GROUPS]
        if "autoScalerMax" in worker and "machineType" in worker
    ]
    return f"For a cluster with {', '.join(groups)}." if groups else "For a cluster."


async def _pasted(form: Form, namespace: str) -> Object:
    """Returns the Shoot that the user pasted into the form. Raises ConsoleError."""
    # Decoding may take a second.
    value = await asyncio.to_thread(_decoded, form["manifest"].encode())
    if not isinstance(value, dict):
        raise ConsoleError.at("manifest", "Paste the whole manifest of one cluster")
    if value.get("kind", "Shoot") != "Shoot":
        advice = "This is not a cluster. For pods and other objects, check their amounts instead"
        raise ConsoleError.at("manifest", advice)
    if (named := text_at(value, "metadata", "namespace")) not in ("", namespace):
        advice = f"Check it on the page of that namespace, or remove its namespace to check it in {namespace}."
        raise ConsoleError.at("manifest", f"This cluster is for the namespace {shortened(named)}. {advice}")
    return value


def _decoded(manifest: bytes) -> object:
    """Returns the only document in a pasted manifest. Raises ConsoleError."""
    try:
        return codec.decode_yaml(manifest).value
    except codec.DecodeError as error:
        if codec.has_several_documents(manifest):
            advice = "Paste only the cluster's, or check the whole file with “kubectl quota why -f FILE”."
            raise ConsoleError.at("manifest", f"This has more than one document. {advice}") from error
        raise ConsoleError.at("manifest", f"This is not YAML or JSON: {error}") from error


def _built(form: Form, offers: Mapping[str, Object]) -> Object:
    """Builds a Shoot from the form.

    The region, zone and version are placeholders. The API requires them, but they don't affect the quota
    usage.
    """
    if not form["binding"]:
        raise ConsoleError.at("binding", "Choose the binding that the cluster would use")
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
        volume = _volume_type(form["volume"], profile, offers.get(f"{profile}/{provider}", {}))
        worker |= {"volumeType": volume, "volumeSize": f"{form['size']}Gi"}
    cloud = {
        "profile": profile,
        "region": "any",
        "secretBindingRef": {"kind": kind, "name": binding},
        provider: {"workers": [worker], "zones": ["any"]},
    }
    spec = {"cloud": cloud, "kubernetes": {"version": "any"}}
    # The name of an existing Shoot would make the review check an update.
    return new_object("Shoot", name=f"fit-{name_suffix()}", spec=spec)


def _volume_type(chosen: str, profile: str, offer: Object) -> str:
    """Returns the chosen volume type, or else the CloudProfile's first. Raises ConsoleError if it is another's."""
    names = [volume["name"] for volume in offer.get("volumeTypes", ())]
    if chosen and names and chosen not in names:
        raise ConsoleError.at("volume", f"The machine types of {profile} can only use {some_names(names, 10)}")
    return chosen or next(iter(names), "")
