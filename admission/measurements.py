"""What /metrics shows of admission: how long plugins take, with the labels of kube-apiserver."""

import time
from collections import defaultdict
from collections.abc import Callable

from admission.interface import ObjectWrite, QuotaAdmission
from apis.meta.errors import StatusError
from apis.meta.histogram import ADMISSION_SECONDS, POLICY_SECONDS, Histogram
from apis.transactions.transaction import Committed


class AdmissionDurations:
    """`plugins`: by name, type, operation and whether it was rejected; `steps`: without the name.

    The type is `admit` for mutating plugins, `validate` for the others.
    `policy_checks`: expressions that were false or failed, by policy, binding, type of error and action.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self.clock = clock
        self.policy_checks: defaultdict[tuple[str, str, str, str], Histogram] = defaultdict(
            lambda: Histogram(POLICY_SECONDS)
        )
        self.plugins: defaultdict[tuple[str, str, str, str], Histogram] = defaultdict(_seconds)
        self.steps: defaultdict[tuple[str, str, str], Histogram] = defaultdict(_seconds)


def _seconds() -> Histogram:
    return Histogram(ADMISSION_SECONDS)


class MeasuredQuotaAdmission:
    """Quota admission as one more validating plugin, the last one."""

    def __init__(self, inner: QuotaAdmission, durations: AdmissionDurations) -> None:
        self._inner = inner
        self.durations = durations

    async def admit(self, write: ObjectWrite) -> Committed | None:
        """See `QuotaAdmission.admit`."""
        durations, rejected = self.durations, "false"
        started = durations.clock()
        try:
            return await self._inner.admit(write)
        except StatusError:
            rejected = "true"
            raise
        finally:
            labels = "QuotaAdmission", "validate", write.attributes.operation, rejected
            durations.plugins[labels].observe(durations.clock() - started)
