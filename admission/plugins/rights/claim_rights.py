"""Lets each cluster's meter write the claims of that cluster, and no others.

RBAC can't tell claims apart by their fields, so every meter has the ordinary verbs on all claims. This plugin asks a
second question, about the MeteredCluster in `spec.objectRef.cluster`:

    request                                   needs, on meteredclusters/NAME
    any write                                 `charge`, in the claim's namespace or cluster-wide
    a delete, or an update that adds nothing  alternatively, `update` on the status

The second line exists because a deleted namespace loses its RoleBindings before its claims.

The names of a meter's claims are predictable, so they are reserved for claims with a cluster. `ClaimOwners` checks
that such a name is derived from that cluster. Nobody can therefore create a claim in another meter's place, or
use such a name to avoid the webhooks and policies that skip a meter's claims.

A claim without a cluster belongs to an ordinary program, and meters must leave it alone. A meter is recognized by its
permission to send batches, which it can't work without. Administrators have that permission too, so the rule doesn't
apply to users who may delete all claims in the namespace at once.

In a terminating namespace, anyone but a meter can delete a cluster's claims, because the namespace controller has no
other permission. That doesn't cover `releaseFinalizer=true`, so the claim of an object that still exists survives.

Kubernetes asks similar questions with `bind` on roles and `sign` on signers. Deriving the cluster from the user's
name, as the Node authorizer does, would dictate how clusters authenticate. It would also need another mechanism to
restrict a cluster to some namespaces, which a RoleBinding does for a verb. Requiring a new permission from ordinary
programs, instead of recognizing meters, would break custom roles and Kubernetes' garbage collector.
"""

from admission.attributes import Attributes
from admission.claims import FOR_OBSERVATION
from admission.cluster_lookups import NamespaceLookup, NamespacePhase, Rights
from admission.plugins.lookups import Owners
from admission.quota.model.usage import decode
from apis.garden.v1beta1.metering.claim_increase import increased_metrics
from apis.garden.v1beta1.metering.claim_owners import METERED_PREFIX, is_metered
from apis.garden.v1beta1.metering.meteredcluster import CHARGE, METERED_CLUSTER, is_retiring, shoot_of_cluster
from apis.garden.v1beta1.metering.quotaclaim import QUOTA_CLAIM, asks_for_nothing, charged_of, running_of
from apis.group import GROUP
from apis.meta.errors import StatusError
from apis.meta.field_errors import go_quote, invalid, not_found
from apis.meta.resource import Resource
from apis.meta.types.units import ZERO
from apis.meta.unstructured import at, text_at
from apis.meta.values import Object

_CLAIMS = QUOTA_CLAIM.plural
_CLUSTERS = METERED_CLUSTER.plural


class ClaimRights:
    """Checks that a user may write the claims of a claim's cluster, and that a new claim agrees with that cluster.

    It also marks an observer's new claim with `FOR_OBSERVATION` if it asks for nothing (see `admission.claims`).
    """

    def __init__(self, rights: Rights, namespaces: NamespaceLookup, owners: Owners) -> None:
        self._rights = rights
        self._namespaces = namespaces
        self._owners = owners

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource is QUOTA_CLAIM

    async def validate(self, attributes: Attributes) -> None:
        new = attributes.obj
        old = attributes.old
        for cluster in sorted({_cluster_of(claim) for claim in (new, old) if claim is not None}):
            await (self._check_cluster(attributes, cluster) if cluster else self._check_ordinary(attributes))
        if new is None:
            return
        if _cluster_of(new) not in ("", _cluster_of(old)):
            await self._check_against_object(attributes, new)
        if old is None and asks_for_nothing(new) and await self._is_observer(attributes):
            attributes.relied_on[FOR_OBSERVATION] = True

    async def _check_cluster(self, attributes: Attributes, cluster: str) -> None:
        user = attributes.user
        # Most meters may charge everywhere, so one cached answer serves all namespaces.
        for namespace in ("", attributes.namespace):
            if await self._rights.may(user, CHARGE, GROUP, _CLUSTERS, namespace, cluster):
                return
        is_release = _adds_nothing(attributes.obj, attributes.old)
        if is_release and await self._rights.may(user, "update", GROUP, f"{_CLUSTERS}/status", "", cluster):
            return
        if not await self._empties_namespace(attributes):
            raise _refusal(
                attributes,
                f"of the cluster {go_quote(cluster)} in the namespace {go_quote(attributes.namespace)}: "
                f"this requires the {CHARGE} verb on {_CLUSTERS}/{cluster}, in that namespace or cluster-wide",
            )

    async def _check_ordinary(self, attributes: Attributes) -> None:
        if attributes.obj is not None and attributes.name.startswith(METERED_PREFIX):
            raise _refusal(attributes, f'whose name begins with "{METERED_PREFIX}" without spec.objectRef.cluster')
        if await self._is_meter(attributes):
            raise _refusal(
                attributes,
                f"without spec.objectRef.cluster: for a meter, or anyone else who may create {_CLAIMS}/batch, "
                f"this requires the deletecollection verb on {_CLAIMS}",
            )

    async def _check_against_object(self, attributes: Attributes, claim: Object) -> None:
        """Refuses a claim if its cluster can't get new claims, or if the two name different Shoots."""
        name = _cluster_of(claim)
        cluster = await self._owners.metered_cluster(name)
        # Someone who may charge every cluster can also record usage by hand, for a cluster without a meter.
        is_manual = cluster is None and not is_metered(claim)
        if is_manual and await self._rights.may(attributes.user, CHARGE, GROUP, _CLUSTERS, "", ""):
            return
        if cluster is None or is_retiring(cluster):
            why = "this MeteredCluster has been deleted, or was never created: an administrator has to create it"
            raise attributes.invalid(not_found("spec.objectRef.cluster", name, why))
        shoot = text_at(claim, "spec", "shootRef", "name")
        expected = shoot_of_cluster(cluster)
        if expected != ((attributes.namespace, shoot) if shoot else None):
            allowed = f"name the Shoot {'/'.join(expected)}" if expected else "be absent"
            why = f"must {allowed}, like spec.shootRef of the MeteredCluster {go_quote(name)}"
            raise attributes.invalid(invalid("spec.shootRef", shoot, why))

    async def _is_observer(self, attributes: Attributes) -> bool:
        status = f"{_CLAIMS}/status"
        everywhere = await self._rights.may(attributes.user, "update", GROUP, status, "", "")
        return everywhere or await self._may(attributes, "update", status)

    async def _is_meter(self, attributes: Attributes) -> bool:
        sends_batches = await self._may(attributes, "create", f"{_CLAIMS}/batch")
        return sends_batches and not await self._may(attributes, "deletecollection", _CLAIMS)

    async def _may(self, attributes: Attributes, verb: str, resource: str) -> bool:
        # The check omits the object's name, so that one cached answer serves the whole namespace.
        return await self._rights.may(attributes.user, verb, GROUP, resource, attributes.namespace, "")

    async def _empties_namespace(self, attributes: Attributes) -> bool:
        options = attributes.options and attributes.options.to_object(attributes.operation)
        if attributes.obj is not None or at(options, "releaseFinalizer"):
            return False
        is_terminating = await self._namespaces.phase(attributes.namespace) is NamespacePhase.TERMINATING
        return is_terminating and not await self._is_meter(attributes)


def _cluster_of(claim: Object | None) -> str:
    return text_at(claim, "spec", "objectRef", "cluster")


def _adds_nothing(new: Object | None, old: Object | None) -> bool:
    """Reports whether a request deletes a claim, or leaves it with no more charge and spending than before."""
    if new is None:
        return True
    if old is None or _cluster_of(new) != _cluster_of(old) or increased_metrics(new, old):
        return False
    for amounts_of in (charged_of, running_of):
        before = decode(amounts_of(old))
        if any(nanos > before.get(metric, ZERO) for metric, nanos in decode(amounts_of(new)).items()):
            return False
    return True


def _refusal(attributes: Attributes, which: str) -> StatusError:
    user = go_quote(attributes.user.name)
    return attributes.forbidden(f"User {user} cannot {attributes.operation.lower()} a claim {which}")
