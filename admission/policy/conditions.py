"""Evaluates `matchConditions`."""

from collections.abc import Sequence
from functools import partial

from admission.attributes import Attributes
from admission.policy.activation import AccessChecker, Activation, ExpressionError
from admission.policy.expression import AUTHORIZER, REQUEST, Expression
from admission.registration.match_conditions import (
    CompileConditions,
    MatchCondition,
    MatchConditionError,
)


async def all_hold(conditions: Sequence[Expression], activation: Activation) -> bool:
    """Raises ExpressionError if none is false and some have no result."""
    errors: dict[str, str] = {}
    for condition in conditions:
        try:
            if not await activation.evaluate(condition, bool):
                return False
        except ExpressionError as error:
            errors[str(error)] = error.error_type
    if len(errors) > 1:
        raise ExpressionError(f"[{', '.join(errors)}]")
    if errors:
        raise ExpressionError(*errors.popitem())
    return True


def condition_compiler(authorizer: AccessChecker) -> CompileConditions:
    """For webhooks."""
    return partial(_WebhookConditions, authorizer)


class _WebhookConditions:
    def __init__(self, authorizer: AccessChecker, conditions: Sequence[MatchCondition]) -> None:
        self._authorizer = authorizer
        scope = {**REQUEST, **AUTHORIZER}
        self._conditions = [Expression(each.expression, scope) for each in conditions]

    async def hold(self, attributes: Attributes) -> bool:
        try:
            return await all_hold(self._conditions, Activation(attributes, self._authorizer))
        except ExpressionError as error:
            raise MatchConditionError(str(error)) from error
