"""The Heartbeat kind, which a meter sends to `meteredclusters/NAME/heartbeat` to show that it is working.

`admission.enforcement.heartbeats` explains what the server does with it.
"""

from typing import Final

from apis.garden.v1beta1.meteredcluster import MAX_METERS
from apis.meta.schema.common_fields import object_name
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import ListOf, Struct

KIND: Final = "Heartbeat"
SUBRESOURCE: Final = "heartbeat"

INTERVAL_SECONDS: Final = 15
TIMEOUT_SECONDS: Final = 90

HEARTBEAT: Final = Schema(
    Struct(
        doc="A Heartbeat says that a replica of a cluster's meter is working. After "
        f"{TIMEOUT_SECONDS} seconds without one, the cluster's `Ready` condition is Unknown, and bills list a gap.",
        fields={
            "meters": ListOf(
                doc="The Meters whose objects the replica is watching. Those without an entry in the cluster's "
                "`status.meters` are ignored, and are left out of the response.",
                items=object_name("The name of a Meter."),
                max_items=MAX_METERS,
            ),
        },
        required=("meters",),
    )
)
