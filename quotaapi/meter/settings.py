"""The settings of a meter."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

RESERVATION_SECONDS: Final = 45.0
"""The default hold: kube-apiserver gives a write 34 s, and etcd gives a proposal 7 s more."""

MAX_PENDING: Final = 500
"""The default of `max_pending`. kube-apiserver has fewer writes in flight, so a burst alone does not reach it."""


@dataclass(frozen=True, slots=True)
class MeterSettings:
    """The options of one meter process.

    `cluster` is the name in its claims and in the status of Meters. `shoot` is the namespace and name
    of the Shoot that this cluster is, if any. If `observe` is set, every Meter acts as `Observe`.

    Nothing is refused in `excluded_namespaces`, and they are counted only for a Shoot.
    `max_pending` bounds, for each namespace, the objects that were admitted but do not exist.
    `unix_time` returns seconds since 1970.
    """

    cluster: str
    shoot: tuple[str, str] | None = None
    observe: bool = False
    excluded_namespaces: frozenset[str] = frozenset({"kube-system"})
    reservation_seconds: float = RESERVATION_SECONDS
    max_pending: int = MAX_PENDING
    unix_time: Callable[[], float] = lambda: datetime.now(UTC).timestamp()
