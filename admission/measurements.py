"""What /metrics shows of admission, with the labels of kube-apiserver."""

import time
from collections import Counter, defaultdict
from collections.abc import Callable

from admission.interface import ObjectWrite, QuotaAdmission
from apis.meta.errors import StatusError
from apis.meta.histogram import (
    ADMISSION_SECONDS,
    MATCH_CONDITION_SECONDS,
    POLICY_SECONDS,
    Histogram,
)
from apis.transactions.transaction import Committed


class AdmissionMetrics:
    """`plugins`: seconds by name, type, operation and whether it was rejected; `steps`: without the name.

    The type is `admit` for mutating plugins, `validate` for the others.
    `policy_checks`: expressions that were false or failed, by policy, binding, type of error and action.
    `conditions`: match conditions, by the name, kind and type of their owner, and operation; likewise their counters.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self.clock = clock
        self.policy_checks: defaultdict[tuple[str, str, str, str], Histogram] = defaultdict(
            lambda: Histogram(POLICY_SECONDS)
        )
        self.conditions: defaultdict[tuple[str, ...], Histogram] = defaultdict(
            lambda: Histogram(MATCH_CONDITION_SECONDS)
        )
        self.condition_errors: Counter[tuple[str, ...]] = Counter()
        self.condition_exclusions: Counter[tuple[str, ...]] = Counter()
        self.plugins: defaultdict[tuple[str, str, str, str], Histogram] = defaultdict(_seconds)
        self.steps: defaultdict[tuple[str, str, str], Histogram] = defaultdict(_seconds)


def _seconds() -> Histogram:
    return Histogram(ADMISSION_SECONDS)


class MeasuredQuotaAdmission:
    """Quota admission as one more validating plugin, the last one."""

    def __init__(self, inner: QuotaAdmission, metrics: AdmissionMetrics) -> None:
        self._inner = inner
        self.metrics = metrics

    async def admit(self, write: ObjectWrite) -> Committed | None:
        """See `QuotaAdmission.admit`."""
        metrics, rejected = self.metrics, "false"
        started = metrics.clock()
        try:
            return await self._inner.admit(write)
        except StatusError:
            rejected = "true"
            raise
        finally:
            labels = "QuotaAdmission", "validate", write.attributes.operation, rejected
            metrics.plugins[labels].observe(metrics.clock() - started)
