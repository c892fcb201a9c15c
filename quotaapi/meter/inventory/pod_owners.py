"""Attributes an object that a pod owns to that pod's workload and labels.

Examples are a ResourceClaim from a template, an ephemeral volume, and a Spark executor. The pod is only looked up in
the caches, because a name in a report must neither delay a review nor make it fail.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from quotaapi.kube.keys import Key
from quotaapi.meter.claims.claim_format import Claim
from quotaapi.meter.inventory.evaluator import PricedObject
from quotaapi.meter.workloads.attribution import Attribution

_MAX_OWNERS: Final = 3
"""The number of pods to follow from owner to owner. Tenants can build a chain of any length, or a cycle."""


class Owners(NamedTuple):
    """The cached pods and their claims."""

    pods: Mapping[Key, PricedObject]
    claims: Mapping[Key, Claim]

    def attribution(
        self, own: Attribution, owner: Key | None, claim: Claim | None, depth: int = _MAX_OWNERS
    ) -> Attribution:
        """Returns the attribution of an object, given its own, the pod that owns it, and its current claim."""
        if owner is None or depth == 0:
            return own
        owners_claim = self.claims.get(owner)
        if pod := self.pods.get(owner):
            return own.owned_by(owner.name, self.attribution(pod.attribution, pod.owning_pod, owners_claim, depth - 1))
        # The object has outlived its pod, or this replica's cache is behind.
        if claim:
            return claim.attribution
        # A new pod's claim is stored before the pod, so it usually reaches the cache first.
        return own.owned_by(owner.name, owners_claim.attribution) if owners_claim else own
