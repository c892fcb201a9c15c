"""The Heartbeat kind, which a meter sends to `meteredclusters/NAME/heartbeat` to show that it is working.

`admission.enforcement.heartbeats` explains what the server does with it.
"""

from typing import Final

from apis.garden.v1beta1.common.fields import UNSTABLE
from apis.garden.v1beta1.metering.meteredcluster import MAX_METERS
from apis.meta.schema.common_fields import namespace_name, object_name
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Integer, ListOf, Struct

KIND: Final = "Heartbeat"
SUBRESOURCE: Final = "heartbeat"

INTERVAL_SECONDS: Final = 15
TIMEOUT_SECONDS: Final = 90

MAX_DELAYED: Final = 250
"""The maximum number of delayed namespaces that a heartbeat names for one Meter."""

ALL_NAMESPACES: Final = ""
"""The name of a delayed namespace that stands for all of them. A heartbeat leaves it out."""

_DELAYED_NAMESPACE: Final = Struct(
    doc="A namespace whose claims may not match their objects.",
    fields={
        "name": namespace_name("The name of the namespace on the hub. If absent, all namespaces are delayed."),
        "seconds": Integer(doc="How long the delay has lasted, as far as this replica knows.", minimum=0),
    },
    required=("seconds",),
)

_DELAY: Final = Struct(
    doc="The namespaces in which one Meter's claims aren't being kept up to date.",
    fields={
        "meter": object_name("The name of the Meter."),
        "namespaces": ListOf(doc="The delayed namespaces.", items=_DELAYED_NAMESPACE, max_items=MAX_DELAYED),
    },
    required=("meter",),
)

HEARTBEAT: Final = Schema(
    Struct(
        doc="A Heartbeat says that a replica of a cluster's meter is working. After "
        f"{TIMEOUT_SECONDS} seconds without one, the cluster's `Ready` condition is Unknown, and bills list a gap. "
        f"{UNSTABLE}",
        fields={
            "meters": ListOf(
                doc="The Meters whose objects the replica is watching. Those without an entry in the cluster's "
                "`status.meters` are ignored, and are left out of the response.",
                items=object_name(),
                max_items=MAX_METERS,
            ),
            "delays": ListOf(
                doc="The Meters that the replica is behind with, or cannot watch. If all replicas name a namespace "
                f"for more than {TIMEOUT_SECONDS} seconds, its bills list a gap.",
                items=_DELAY,
                max_items=MAX_METERS,
            ),
        },
        required=("meters",),
    )
)
