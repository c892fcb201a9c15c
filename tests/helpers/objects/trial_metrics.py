"""Metrics for Shoots that quotaapi doesn't have, for testing what happens when someone adds one.

They have qualified names, which quotas accept even though `METRICS` doesn't list them.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from unittest.mock import patch

from admission.shoots.prices import metric_evaluators
from admission.shoots.prices.metric_evaluators import MetricEvaluator
from apis.meta.types.quantity import NANOS

WORKER_GROUPS = MetricEvaluator("example.com/worker-groups", per_shoot=lambda demand: len(demand.pools) * NANOS)
LARGEST_GROUP = MetricEvaluator(
    "example.com/largest-group",
    per_shoot=lambda demand: max((pool.charged for pool in demand.pools), default=0) * NANOS,
)


@contextmanager
def added_metrics(*evaluators: MetricEvaluator) -> Iterator[None]:
    """Temporarily adds evaluators to the table of metrics."""
    with patch.object(metric_evaluators, "EVALUATORS", (*metric_evaluators.EVALUATORS, *evaluators)):
        yield
