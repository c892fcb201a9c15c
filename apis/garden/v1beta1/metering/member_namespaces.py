"""The field `status.namespaces` of a MeteredCluster, in which a member reports what the hub can't see for itself."""

from collections.abc import Sequence
from enum import StrEnum
from typing import Final

from apis.garden.v1beta1.common.fields import UNSTABLE, quota_reference
from apis.meta.schema.common_fields import namespace_name
from apis.meta.schema.structural import ListOf, String, Struct
from apis.meta.unstructured import at, find_condition
from apis.meta.values import Object

NAMESPACES_MATCH: Final = "NamespacesMatch"
"""The type of the condition that is False while the field lists a mistake."""

MAX_LISTED: Final = 200


class NamespaceReason(StrEnum):
    """Why a namespace is listed. If there are too many, the reasons that come first here are kept."""

    LABELS_DIFFER = "LabelsDiffer"
    NOT_METERED = "NotMetered"
    MISSING = "MissingOnHub"
    TERMINATING = "TerminatingOnHub"
    FAILS_OPEN_ONLY_ON_HUB = "FailsOpenOnlyOnHub"
    FAILS_OPEN = "FailsOpen"


MEMBER_NAMESPACES: Final = ListOf(
    doc=f"Up to {MAX_LISTED} findings about the namespaces of a member. The condition `{NAMESPACES_MATCH}` sums up "
    f"those that are mistakes. {UNSTABLE}",
    items=Struct(
        doc="A namespace whose quotas don't apply as the hub's namespace suggests.",
        fields={
            "name": namespace_name("The name of the namespace in the member."),
            "chargedTo": String(doc="The namespace on the hub that it is charged to.", max_length=63),
            "reason": String(
                doc="`MissingOnHub` and `TerminatingOnHub` describe the hub's namespace, and mean that new objects are "
                "refused. `LabelsDiffer` means that a quota would select the hub's namespace if that had the member's "
                "labels. `NotMetered` means that a Meter selects the namespace only on the hub, or that no Meter "
                "selects it although it has a quota's labels. `FailsOpen` is no "
                "mistake: the namespace's objects are admitted during an outage. `FailsOpenOnlyOnHub` means that "
                "they are refused, because only the hub's namespace has the label for that.",
                max_length=63,
            ),
            "quotaRef": quota_reference(
                "The quota whose selector matches the namespace's labels in the member, but not on the hub.",
                immutable=False,
            ),
        },
        required=("name", "chargedTo", "reason"),
    ),
    max_items=MAX_LISTED,
)


def namespaces_condition(cluster: object) -> Object:
    """Returns a MeteredCluster's condition `NamespacesMatch`, which is empty unless the cluster is a member."""
    return find_condition(at(cluster, "status"), NAMESPACES_MATCH) or {}


def may_omit_bypasses(findings: Sequence[object]) -> bool:
    """Reports whether a member's list is full of namespaces that bypass their quotas, so that there may be more."""
    bypasses = (NamespaceReason.LABELS_DIFFER, NamespaceReason.NOT_METERED)
    return len(findings) >= MAX_LISTED and at(findings[-1], "reason") in bypasses
