"""Reads what is charged: clusters, claims, and the metered objects that claims stand for."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from apis.garden.v1beta1.claim_owners import resource_of
from apis.garden.v1beta1.register import QUOTA_CLAIM, SHOOT
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object
from quotaapi.console.calls import if_allowed
from quotaapi.console.charged_items import claim_item, shoot_item, table_rows
from quotaapi.console.names import full_name
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.view import note

CLUSTER: Final = "cluster"
CLAIM: Final = "claim"


@dataclass(frozen=True, slots=True)
class Charged:
    """An object that is charged. `item` has the fields of an item of `objects` in a UsageReport."""

    item: Object

    @property
    def kind(self) -> str:
        """CLUSTER, CLAIM, or the resource of a metered object, such as `pods`."""
        if self.item["kind"] == SHOOT.kind:
            return CLUSTER
        return resource_of({"spec": self.item}) if self._is_metered else CLAIM

    @property
    def amounts(self) -> Mapping[str, str]:
        return dict_at(self.item, "charged")

    @property
    def expires(self) -> datetime | None:
        return parse_rfc3339(text) if (text := self.item.get("expires")) else None

    @property
    def is_terminating(self) -> bool:
        return "deletionTimestamp" in self.item["metadata"]

    @property
    def in_cluster(self) -> str:
        """The cluster that has a metered object."""
        return text_at(self.item, "objectRef", "cluster")

    def name(self, here: str) -> str:
        """Returns the name of the object, after its namespace if that is not `here`."""
        metadata = self.item["objectRef"] if self._is_metered else self.item["metadata"]
        namespace = metadata.get("namespace", here)
        return metadata["name"] if namespace == here else f"{namespace}/{metadata['name']}"

    @property
    def _is_metered(self) -> bool:
        return bool(self.in_cluster and text_at(self.item, "objectRef", "name"))


async def read_charged(session: Session) -> list[Charged] | None:
    """Lists the session's clusters and claims. Returns None if the user may list neither."""
    shoots = await if_allowed(session.table(SHOOT.plural))
    claims = await if_allowed(session.list(QUOTA_CLAIM.plural))
    if shoots is None and claims is None:
        return None
    if shoots is None or claims is None:
        missing = "clusters" if shoots is None else "claims"
        note(f"Warning: {missing} are left out, because you may not list them.")
    rows = table_rows(shoots) if shoots else ()
    return list(map(Charged, (*map(shoot_item, rows), *map(claim_item, claims or ()))))


def distinct(objects: Sequence[Charged]) -> list[Charged]:
    """Returns each object once, although several quotas may have reported it."""
    return list({(each.item["kind"], full_name(each.item)): each for each in objects}.values())
