"""Describes what is charged: clusters, claims, and the metered objects that claims stand for."""

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Final, cast

from apis.garden.v1beta1.amounts import parsed_nanos
from apis.garden.v1beta1.claim_owners import meter_name, resource_of
from apis.garden.v1beta1.meter import RESOURCE_CLAIMS
from apis.garden.v1beta1.quotaclaim import RUNNING
from apis.garden.v1beta1.wire.quotaclaim import RawObjectRef
from apis.garden.v1beta1.wire.usagereport import RawChargedObject
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.values import Object

CLUSTER: Final = "cluster"
CLAIM: Final = "claim"
NODE: Final = "node"
SERVICE: Final = "service"
VOLUME: Final = "volume"

_TYPES: Final = {
    "": CLAIM,
    "persistentvolumeclaims": VOLUME,
    "clusters": "claimed cluster",
    RESOURCE_CLAIMS: "device claim",
}
"""The words for some resources, by the names of their Meters. Only a Shoot may be a `CLUSTER`, since that has a page."""


@dataclass(frozen=True, slots=True)
class ChargedObject:
    """A cluster, a claim, or the object that a claim stands for. `amounts` are nanos by metric.

    `item` is its entry in the `objects` of a UsageReport.
    `type` is a word for people, such as "pod". `place` says where a metered object is, and `shoot` names the cluster
    of the project that it goes with. `expires` is in UTC, so that it sorts as text; it is empty for never.
    """

    item: RawChargedObject
    namespace: str
    name: str
    type: str
    amounts: Mapping[str, int]
    created: str
    expires: str = ""
    terminating: bool = False
    owner: str = ""
    binding: str = ""
    place: str = ""
    shoot: str = ""

    @property
    def link(self) -> str:
        """The page of the cluster, or of the cluster that the object is in. It is empty if there is none."""
        cluster = self.name if self.type == CLUSTER else self.shoot
        return f"/clusters/{self.namespace}/{cluster}" if cluster else ""

    @property
    def kind(self) -> str:
        """CLUSTER, CLAIM, or the resource of a metered object as kubectl names it, such as `pods`."""
        if self.in_cluster and self.item.get("objectRef", {}).get("name", ""):
            return resource_of({"spec": self.item})
        return CLUSTER if self.type == CLUSTER else CLAIM

    @property
    def in_cluster(self) -> str:
        """The cluster that has a metered object."""
        return self.item.get("objectRef", {}).get("cluster", "")

    @property
    def workload(self) -> str:
        """The controller of a metered object, such as `Deployment/web`, or ""."""
        return self.item.get("objectRef", {}).get("workload", "")

    @property
    def not_running(self) -> str:
        """The state of a metered object that spends nothing, such as `Pending`. It is empty for all others."""
        state = self.item.get("state", "")
        return "" if state == RUNNING else state

    @property
    def running(self) -> Mapping[str, int]:
        """The amounts that are running, and so are being billed."""
        return nanos_by_metric(self.item["running"]) if "running" in self.item else self.amounts

    @property
    def pending(self) -> Mapping[str, int]:
        """The amounts that are reserved but not running."""
        return Counter(self.amounts) - Counter(self.running)

    def name_from(self, here: str) -> str:
        """Returns the name by which kubectl finds the object, after its namespace if that is not `here`."""
        metadata = (
            self.item["metadata"] if self.kind in (CLUSTER, CLAIM) else self.item["objectRef"]
        )
        namespace = metadata.get("namespace", here)
        return metadata["name"] if namespace == here else f"{namespace}/{metadata['name']}"

    def expires_before(self, time: datetime) -> bool:
        return bool(self.expires) and not self.terminating and parse_rfc3339(self.expires) < time


def of_report_item(obj: Object) -> ChargedObject:
    """Converts an item of a UsageReport's `objects`."""
    item = cast("RawChargedObject", obj)
    metadata = item["metadata"]
    ref = item.get("objectRef", {})
    shoot = item["shootRef"]["name"] if "shootRef" in item else ""
    namespace = ref.get("namespace") if ref.get("namespace") != metadata["namespace"] else ""
    return ChargedObject(
        item=item,
        namespace=metadata["namespace"],
        name=ref.get("name") or metadata["name"],
        type=CLUSTER if item["kind"] == "Shoot" else _type_of(ref),
        amounts=nanos_by_metric(item["charged"]),
        created=metadata["creationTimestamp"],
        expires=_in_utc(item.get("expires") or ""),
        terminating="deletionTimestamp" in metadata,
        owner=item.get("createdBy", ""),
        binding=item.get("binding") or "",
        place="/".join(filter(None, (shoot or ref.get("cluster"), namespace))),
        shoot=shoot,
    )


def once_each(objects: Iterable[ChargedObject]) -> list[ChargedObject]:
    """Drops repetitions, since several quotas report one object. A claim without an owner gets that of its cluster."""
    unique = {each.item["metadata"]["uid"]: each for each in objects}.values()
    owners = {each.link: each.owner for each in unique if each.type == CLUSTER}
    return [
        replace(it, owner=it.owner or owners.get(it.link, "")) if it.shoot else it for it in unique
    ]


def nanos_by_metric(amounts: Mapping[str, str]) -> dict[str, int]:
    return {metric: parsed_nanos(text) or 0 for metric, text in amounts.items()}


def _type_of(ref: RawObjectRef) -> str:
    """Returns the singular of a resource after its group: "pod", or "kubevirt.io virtualmachine"."""
    group = ref.get("group", "")
    resource = ref.get("resource", "")
    if known := _TYPES.get(meter_name(group, resource)):
        return known
    singular = re.sub(r"(?<=ss|ch|sh)es$|s$", "", re.sub("ies$", "y", resource))
    return f"{group} {singular}".strip()


def _in_utc(text: str) -> str:
    with suppress(ValueError, OverflowError):
        return format_rfc3339(parse_rfc3339(text).astimezone(UTC))
    return ""
