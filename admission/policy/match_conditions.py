"""Match conditions: expressions that must all be true for a request to match a webhook or policy."""

import time
from collections.abc import Sequence

from admission.policy.cel.evaluation import Declarations
from admission.policy.expression import AUTHORIZER, REQUEST, Activation, Expression, ExpressionError
from apis.meta import metrics
from apis.meta.values import Object

_LABELS = ("name", "kind", "type", "operation")
_DURATION = metrics.histogram(
    "apiserver_admission_match_condition_evaluation_seconds",
    "Time spent evaluating match conditions, in seconds. Unlike in kube-apiserver, it is also "
    "recorded if all conditions are true.",
    _LABELS,
    buckets=(0.001, 0.005, 0.01, 0.025, 0.1, 0.2, 0.25),
)
_ERRORS = metrics.counter(
    "apiserver_admission_match_condition_evaluation_errors_total",
    "Number of match conditions that could not be evaluated.",
    _LABELS,
)
_EXCLUSIONS = metrics.counter(
    "apiserver_admission_match_condition_exclusions_total",
    "Number of API requests that a match condition excluded from a webhook or a policy. "
    "kube-apiserver counts only webhooks.",
    _LABELS,
)


class MatchConditions:
    """The match conditions of a webhook or policy. `labels` gives the `name`, `kind` and `type` labels for metrics."""

    def __init__(
        self, conditions: Sequence[Object], labels: tuple[str, str, str], scope: Declarations = REQUEST
    ) -> None:
        scope = {**scope, **AUTHORIZER}
        self._expressions = [Expression(condition["expression"], scope) for condition in conditions]
        self._labels = labels

    async def all_match(self, activation: Activation) -> bool:
        """Returns whether all conditions are true.

        If any condition is false, the result is False, and errors in other conditions are ignored. Otherwise,
        a condition that can't be evaluated raises ExpressionError, and the `failurePolicy` of the webhook or
        policy decides what happens.
        """
        labels = (*self._labels, activation.attributes.operation)
        error_types: dict[str, str] = {}  # Keyed by error message.
        started = time.monotonic()
        try:
            for expression in self._expressions:
                try:
                    if not await activation.evaluate(expression, bool):
                        _EXCLUSIONS.labels(*labels).inc()
                        return False
                except ExpressionError as error:
                    _ERRORS.labels(*labels).inc()
                    error_types[str(error)] = error.error_type
        finally:
            _DURATION.labels(*labels).observe(time.monotonic() - started)
        if len(error_types) > 1:
            raise ExpressionError(f"[{', '.join(error_types)}]")
        if error_types:
            raise ExpressionError(*error_types.popitem())
        return True
