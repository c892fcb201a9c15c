"""Limits how fast one server stores ledgers, so that their old revisions can't fill etcd.

Every batch stores its ledgers whole. Tenants influence both how large the ledgers are and how often the meter changes
them, but the meter is exempt from the tenant limits. Refusing its writes would keep it from recording that a pod runs.
It would also hit the wrong teams, because one namespace can enlarge a ledger that many share.

So above the rate, a worker pauses after its batch, without holding a lock. Requests accumulate in the meantime, and
then share one write of their ledgers. That helps little if they come from many namespaces with large ledgers of their
own. Until the bucket is full again, requests with small ledgers therefore overtake those with large ones.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from apis.meta.token_bucket import TokenBucket

LEDGER_BYTES_PER_SECOND: Final = 2 * 1024 * 1024
LEDGER_BURST_BYTES: Final = 32 * 1024 * 1024
"""With these, one server stores about 330 MiB of ledgers in the 150 seconds that an early compaction keeps."""

_COMPETING_QUEUES: Final = 128
"""A little more than the number of admission reviews that a meter has in flight."""

_MAX_SIZES: Final = 20_000


class WriteRate:
    """The rate at which batches store ledgers. Instants are seconds on a monotonic clock."""

    def __init__(self) -> None:
        self._bucket = TokenBucket(LEDGER_BYTES_PER_SECOND, LEDGER_BURST_BYTES)
        self._sizes: dict[str, int] = {}
        self.is_congested = False
        """Whether a worker has had to pause since the bucket was last full."""

    def record(self, sizes: Mapping[str, int], instant: float) -> float:
        """Counts the bytes that a batch has stored under each key. Returns the seconds that its worker must pause."""
        if not sizes:
            return 0.0
        if self._bucket.repaid_at <= instant or len(self._sizes) > _MAX_SIZES:
            self._sizes.clear()
            self.is_congested = False
        self._sizes.update(sizes)
        self._bucket.charge(sum(sizes.values()), instant)
        seconds = self._bucket.delay(instant)
        self.is_congested |= seconds > 0
        return seconds

    def finish_time(self, ledgers: Iterable[str], since: float) -> float:
        """Returns the instant at which a request would be stored if it had a fair share of the rate from `since` on.

        As in fair queueing, the earliest goes first. So a request is only overtaken for a bounded time.
        """
        size = sum(self._sizes.get(key, 0) for key in ledgers)
        return since + size * _COMPETING_QUEUES / LEDGER_BYTES_PER_SECOND
