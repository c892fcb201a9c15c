"""Watches the meter's own MeteredCluster, and decides whether the meter may speak for that name.

It may if the object exists and `status.clusterUID` is the uid of its cluster. Two clusters under one name would each
release the other's claims. The first meter writes its uid with a compare-and-swap (see `cluster_status`), and only
starts once its watch shows that uid.

A meter that may not speak keeps its webhooks, but writes nothing. It treats that like an outage of the server.
"""

import logging
from collections.abc import Callable

from apis.garden.v1beta1.metering.cluster_reports import is_entry_of
from apis.garden.v1beta1.metering.meter import WARN
from apis.garden.v1beta1.metering.meteredcluster import entries_of, is_retiring, shoot_of_cluster
from apis.garden.v1beta1.wire.meter import RawMeter, RawMeterEntry
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.informer import RestoreSafeInformer, without_managed_fields
from quotaapi.meter.api_resources import CLUSTERS
from quotaapi.meter.settings import MeterSettings

_log = logging.getLogger(__name__)


class ShootChanged(Exception):
    """Raised if the MeteredCluster was created again with another `spec.shootRef`, so that the meter must restart."""


class Membership:
    """Caches the MeteredCluster while `informer` runs, and calls `changed` when it changes."""

    def __init__(self, server: KubeClient, settings: MeterSettings, changed: Callable[[], None]) -> None:
        self._settings = settings
        self._changed = changed
        self._logged = ""
        self.path = f"{CLUSTERS.path()}/{settings.cluster}"
        self.informer = RestoreSafeInformer(
            server,
            CLUSTERS.path(),
            without_managed_fields,
            updated=self._updated,
            selector=f"metadata.name={settings.cluster}",
        )

    @property
    def obj(self) -> Object | None:
        return next(iter(self.informer.values.values()), None)

    @property
    def only_warns(self) -> bool:
        """Whether the cluster's action is `Warn`. It ends with the object, because a new replica couldn't know it."""
        return text_at(self.obj, "spec", "action") == WARN

    @property
    def fault(self) -> str:
        """The reason why the meter may not write claims, or an empty string if it may."""
        settings = self._settings
        if why := obstacle(self.obj, settings.cluster, settings.cluster_uid):
            return why
        if text_at(self.obj, "status", "clusterUID") != settings.cluster_uid:
            cause = "its Shoot exists" if settings.shoot else "the meter may write its status"
            return f"the meter has not joined the MeteredCluster {settings.cluster} yet: check that {cause}"
        return ""

    def entry(self, meter: RawMeter) -> RawMeterEntry | None:
        """Returns the stored entry for a Meter, if there is one."""
        return next((entry for entry in entries_of(self.obj) if is_entry_of(meter, entry)), None)

    def check_shoot(self) -> None:
        """Raises ShootChanged unless the object names the Shoot that the meter was started for."""
        if self.obj is not None and shoot_of_cluster(self.obj) != self._settings.shoot:
            name = self._settings.cluster
            raise ShootChanged(f"spec.shootRef of the MeteredCluster {name} has changed: start the meter again")

    def _updated(self) -> None:
        if not self.informer.synced.is_set():
            return
        why = obstacle(self.obj, self._settings.cluster, self._settings.cluster_uid)
        if why and why != self._logged:
            _log.warning("nothing is metered, because %s", why)
        self._logged = why
        self._changed()


def belongs_elsewhere(cluster: Object | None, uid: str) -> bool:
    """Reports whether a MeteredCluster belongs to another cluster than the one whose kube-system has this uid."""
    return text_at(cluster, "status", "clusterUID") not in ("", uid)


def obstacle(cluster: Object | None, name: str, uid: str) -> str:
    """Returns the reason why the cluster with this uid can't use a MeteredCluster, or an empty string if it can."""
    if cluster is None or is_retiring(cluster):
        return (
            f"the MeteredCluster {name} does not exist: an administrator must create it, or uninstall the meter if "
            "the cluster was retired"
        )
    if belongs_elsewhere(cluster, uid):
        patch = f'{{"status":{{"clusterUID":"{uid}"}}}}'
        return (
            f"the name {name} belongs to another cluster: give this one a name of its own. If it replaces the other "
            "one, an administrator of the hub can hand the name over with "
            f"`kubectl patch meteredcluster {name} --subresource=status --type=merge -p '{patch}'`"
        )
    return ""
