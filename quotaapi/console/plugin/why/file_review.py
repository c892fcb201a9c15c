"""Checks whether all the objects in a file fit their quotas together, without creating anything.

Dry runs alone can't answer that. Each one sees the cluster without the rest of the file, and none of them starts a
controller. So the check uses dry runs to learn what single objects are charged, and does the sums itself:

1. `object_review` turns each object into a `Need`: the change in usage once its controller has finished, and the
   surge on the way there. New objects are priced by dry runs, and existing ones by their claims.
2. `accounts` finds the limits. Namespaces that share a quota share an account, so their objects add up.
3. `verdict` compares the sums with the limits.

Budgets need no sum, because a spent budget refuses each object on its own. The meter decides that in the dry run,
including the exception for running services.

Whenever a step has to guess, it says so, and the verdict becomes "It may not fit". A guess is ignored if no quota
restricts the metrics that it affects. Otherwise, few real charts would get a clear answer.

One thing is left out on purpose. A terminating pod keeps its quota for a few seconds, so the next pod of a rollout can
be refused and retried. Counting that would demand twice the quota for every update.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from apis.garden.v1beta1.common.metric_names import CLAIM_COUNT
from apis.garden.v1beta1.quotas.refusal_causes import OBJECTION
from apis.group import GROUP
from apis.meta.unstructured import group_of, own_namespace
from apis.meta.values import Object
from quotaapi.console.client.calls import ConsoleError
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.why.accounts import read_accounts
from quotaapi.console.plugin.why.claim_review import is_charged_directly, need_of_charged
from quotaapi.console.plugin.why.lookup import Lookup
from quotaapi.console.plugin.why.manifest import Manifest, is_contained, name_of, title_of
from quotaapi.console.plugin.why.needs import Need, total_of
from quotaapi.console.plugin.why.object_review import ObjectReview, has_unknown_controller
from quotaapi.console.plugin.why.pricing import Pricing
from quotaapi.console.plugin.why.verdict import Account, Verdict
from quotaapi.console.plugin.why.workloads import hooks_of, pod_of

_RULES: Final = ((GROUP, "Quota"), (GROUP, "Meter"), ("resource.k8s.io", "DeviceClass"))
"""The groups and kinds of the objects that decide what other objects are charged, or how much they may use."""


async def review_file(session: Session, objects: Sequence[Object], *, is_stored: bool = False) -> Object:
    """Checks whether objects would fit if they were applied, and returns `Verdict.status`. Raises KubeError.

    Set `is_stored` if the objects were read from the cluster, to check them as they are.
    """
    lookup = Lookup(session, Manifest(objects, session.namespace))
    verdict = Verdict()
    needs = await _needs(lookup, is_stored=is_stored)
    namespaces = sorted({need.namespace for need in needs})
    with _malformed("a Namespace or ResourceQuota"):
        accounts = await read_accounts(lookup, namespaces, verdict)
    await _check_rules(lookup, accounts, verdict)
    verdict.judge(needs, accounts)
    for namespace in namespaces:
        verdict.causes += await _too_many_claims(lookup, [need for need in needs if need.namespace == namespace])
    if len(objects) == 1:
        verdict.objects = []
        verdict.notes += (note for need in needs for note in need.notes)
        verdict.charged += (entry for need in needs for entry in need.charged)
    else:
        verdict.notes.append(f"Checked {len(objects)} objects together.")
    if await lookup.is_standalone():
        verdict.notes.append("This server has no cluster, so only the manifest's resources were checked.")
    return verdict.status()


async def _needs(lookup: Lookup, *, is_stored: bool) -> list[Need]:
    # Quotas only count objects in namespaces.
    objects = [obj for obj in lookup.manifest.objects if (await lookup.type_of(obj)).is_namespaced]
    objects = [obj for obj in objects if not lookup.manifest.has_controller_of(obj)]
    deployed = [await lookup.stored_version(obj) for obj in objects if pod_of(obj) and not hooks_of(obj)]
    review = ObjectReview(lookup, is_upgrade=any(deployed))
    needs = []
    for obj in objects:
        with _malformed(title_of(obj)):
            if is_charged_directly(obj):
                needs.append(await need_of_charged(lookup, obj))
            else:
                needs += await (review.of_stored(obj) if is_stored else review.of_manifest(obj))
    return needs


@contextmanager
def _malformed(title: str) -> Iterator[None]:
    try:
        yield
    # Without a successful dry run, nothing has validated the object, so any field may have the wrong type.
    except (ValueError, TypeError, AttributeError, KeyError) as error:
        raise ConsoleError(f"{title} has a missing or invalid field: {error}") from error


async def _check_rules(lookup: Lookup, accounts: Sequence[Account], verdict: Verdict) -> None:
    """Records the objects that change the rules themselves, since the check used the current rules."""
    for obj in lookup.manifest.objects:
        # The controller of a cluster-scoped resource can create or change pods in any namespace.
        may_affect_pods = has_unknown_controller(obj) and not (await lookup.type_of(obj)).is_namespaced
        if (group_of(obj), obj["kind"]) not in _RULES and not (accounts and may_affect_pods):
            continue
        stored = await lookup.stored_version(obj)
        if stored and is_contained(obj.get("spec"), stored.get("spec")):
            if may_affect_pods:
                verdict.unchecked.append(f"{title_of(obj)}: only its controller knows whether it still needs pods.")
            continue
        verdict.unchecked.append(f"{title_of(obj)} can change what fits. Apply it first.")
        for account in accounts:
            if obj["kind"] == "Quota" and account.quota == (own_namespace(obj), name_of(obj)):
                account.condition = "that limit stays the same"


async def _too_many_claims(lookup: Lookup, needs: Sequence[Need]) -> list[Object]:
    """Returns the server's objection if a namespace would have more claims than any namespace may have."""
    count = total_of(needs, CLAIM_COUNT).least
    if count <= 0 or not any(CLAIM_COUNT in need.enforced for need in needs):
        return []
    causes = await Pricing(lookup).review(needs[0], {CLAIM_COUNT: count})
    return [cause for cause in causes if cause.get("reason") == OBJECTION]
