"""Guards the risky changes to a MeteredCluster: a handover, a deletion, and the loss of its restriction."""

from admission.attributes import Attributes, CreateAttributes
from admission.cluster_lookups import Rights
from admission.plugins.lookups import MeteredClusters
from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.metering.allowed_namespaces import dropped_restriction
from apis.garden.v1beta1.metering.meteredcluster import METERED_CLUSTER, entries_of
from apis.meta.field_errors import go_quote
from apis.meta.resource import Resource
from apis.meta.unstructured import list_at, text_at


class ClusterLifecycle:
    """Lets only administrators change a MeteredCluster's `status.clusterUID` once it is set, and warns on deletion.

    The uid also tells the server which cluster is the hub, whose state affects every quota.

    The plugin also refuses an update that drops a restricted member's `spec.namespaces`.
    """

    def __init__(self, rights: Rights, clusters: MeteredClusters) -> None:
        self._rights = rights
        self._clusters = clusters

    def handles(self, resource: Resource, operation: str) -> bool:
        return resource is METERED_CLUSTER and operation != CreateAttributes.operation

    async def validate(self, attributes: Attributes) -> None:
        if attributes.obj is None:
            self._warn_of_retirement(attributes)
            await self._warn_of_prices(attributes)
            return
        if error := dropped_restriction(attributes.obj, attributes.old):
            raise attributes.invalid(error)
        owner = text_at(attributes.old, "status", "clusterUID")
        if owner in ("", text_at(attributes.obj, "status", "clusterUID")):
            return
        plural = METERED_CLUSTER.plural
        if not await self._rights.may(attributes.user, "update", METERED_CLUSTER.group, plural, "", attributes.name):
            raise attributes.forbidden(
                f"User {go_quote(attributes.user.name)} cannot change status.clusterUID: handing the name over to "
                f"another cluster requires the update verb on {plural}, so ask an administrator"
            )

    async def _warn_of_prices(self, attributes: Attributes) -> None:
        priced = {
            f"{price['metric']} in the Meter {name}"
            for name, meter in (await self._clusters.metering()).meters.items()
            for price in list_at(meter.spec, "prices")
            if price.get("cluster") == attributes.name
        }
        if priced:
            attributes.warnings.append(
                f"these prices name the cluster {attributes.name}: {some_names(priced, 5)}. "
                "If the cluster comes back under another name, change them, or it pays the general prices"
            )

    def _warn_of_retirement(self, attributes: Attributes) -> None:
        name = attributes.name
        attributes.warnings.append(
            f"deleting the cluster {name} releases its claims (currently {self._clusters.claim_count(name):,}), so "
            "whatever still runs there is no longer counted or billed. Its past spending stays on the bill"
        )
        if entries_of(attributes.old):
            attributes.warnings.append(
                f"the meter in {name} has not been uninstalled. If it is still running, it applies each Meter's "
                "failurePolicy, which by default refuses new pods, even if the cluster's action was Warn"
            )
