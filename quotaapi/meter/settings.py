"""The settings of a meter."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from apis.kubernetes.namespaces import SYSTEM_NAMESPACE

RESERVATION_SECONDS: Final = 45.0
"""The default duration of a reservation.

It has to outlast any API request. kube-apiserver gives up after 34 s, and etcd can take another 7 s to
commit.
"""

MAX_PENDING: Final = 500
"""The default for `max_pending`.

It is higher than the number of requests that kube-apiserver allows in flight, so a burst of successful
creates can't reach it.
"""


@dataclass(frozen=True, slots=True)
class MeterSettings:
    """The options of one meter process.

    `cluster` is the name of the MeteredCluster, and `cluster_uid` is the uid of the cluster's kube-system. If the
    cluster is a Shoot, `shoot` is that Shoot's namespace and name. If `observe` is set, every Meter is treated as if
    its action were `Observe`.

    Requests in `excluded_namespaces` are always admitted. The objects there aren't counted either, unless the
    cluster is a Shoot. An object is *pending* if it has been admitted, but doesn't exist yet. `max_pending`
    limits the number of pending objects in each namespace. `unix_time` returns the current time in seconds
    since 1970.

    Without `reads_device_classes`, a ResourceClaim counts in full even if a pod is charged for the same devices.
    `has_remote_server` says that the quota server has its own kubeconfig, so that this cluster may be a member.
    """

    cluster: str
    shoot: tuple[str, str] | None = None
    observe: bool = False
    excluded_namespaces: frozenset[str] = frozenset({SYSTEM_NAMESPACE})
    reservation_seconds: float = RESERVATION_SECONDS
    max_pending: int = MAX_PENDING
    unix_time: Callable[[], float] = lambda: datetime.now(UTC).timestamp()
    reads_device_classes: bool = True
    has_remote_server: bool = False
    cluster_uid: str = ""
