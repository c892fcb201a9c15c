"""A token bucket that can be overdrawn, for costs that are only known afterwards."""

from dataclasses import dataclass


@dataclass(slots=True)
class TokenBucket:
    """Allows a cost of `rate` per second, after a `burst`. It is full again at the instant `repaid_at`.

    Instants are seconds on a monotonic clock.
    """

    rate: float
    burst: float
    repaid_at: float = 0.0

    def charge(self, cost: int, instant: float) -> None:
        self.repaid_at = max(self.repaid_at, instant) + cost / self.rate

    def delay(self, instant: float) -> float:
        """Returns the seconds until the bucket is no longer overdrawn."""
        return max(0.0, self.repaid_at - instant - self.burst / self.rate)
