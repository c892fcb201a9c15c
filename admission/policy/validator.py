"""Evaluates the expressions of one policy for a request."""

import time
from contextlib import suppress
from typing import Final

from admission.attributes import Attributes
from admission.policy.cel.evaluation import Declarations
from admission.policy.expression import (
    AUTHORIZER,
    PARAMS,
    REQUEST,
    Activation,
    Expression,
    ExpressionError,
    Runtime,
    lazy_variable,
)
from admission.policy.match_conditions import MatchConditions
from apis.meta.values import Object, valueclass

_MAX_MESSAGE_BYTES: Final = 5 * 1024
_MAX_ANNOTATION_LENGTH: Final = 10 * 1024


@valueclass
class FailedCheck:
    """A policy expression that evaluated to false or couldn't be evaluated.

    `index` is the expression's position in the policy's `validations`. It is 0 for a match condition, and
    None for an audit annotation. `error_type` is copied from the ExpressionError, and is empty if the
    expression simply evaluated to false.
    """

    index: int | None
    message: str
    seconds: float
    error_type: str = ""
    reason: str = "Invalid"


class _Validation:
    def __init__(self, fields: Object, scope: Declarations) -> None:
        self.expression = Expression(fields["expression"], {**scope, **AUTHORIZER})
        self.reason = str(fields.get("reason") or "Invalid")
        default = f"failed expression: {self.expression.text.strip()}"
        self._message: str = (fields.get("message") or "").strip() or default
        text = fields.get("messageExpression")
        self._message_expression = Expression(text, scope) if text else None

    async def message(self, activation: Activation) -> str:
        """Returns the message to report when this validation fails.

        This is the result of the validation's `messageExpression`, provided that it is a single line.
        Otherwise, the static `message` field is used.
        """
        if self._message_expression is not None:
            with suppress(ExpressionError):
                text: str = (await activation.evaluate(self._message_expression, str)).strip()
                if 0 < len(text.encode()) <= _MAX_MESSAGE_BYTES and "\n" not in text:
                    return text
        return self._message


class PolicyValidator:
    """The compiled expressions of a policy. If `reads_namespace` is true, `validate` needs the Namespace."""

    def __init__(self, name: str, spec: Object, runtime: Runtime) -> None:
        self._runtime = runtime
        self.reads_namespace = "namespaceObject" in str(spec)
        scope = {**REQUEST, **(PARAMS if spec.get("paramKind") else {})}
        for variable in spec.get("variables") or ():
            expression = Expression(variable["expression"], {**scope, **AUTHORIZER})
            scope[f"variables.{variable['name']}"] = lazy_variable(variable["name"], expression)
        conditions = spec.get("matchConditions")
        labels = (name, "policy", "validate")
        self._conditions = MatchConditions(conditions, labels, scope) if conditions else None
        self._validations = [_Validation(fields, scope) for fields in spec.get("validations") or ()]
        self._annotations = {
            annotation["key"]: Expression(annotation["valueExpression"], scope)
            for annotation in spec.get("auditAnnotations") or ()
        }

    async def validate(
        self, attributes: Attributes, params: Object | None, namespace: Object | None
    ) -> tuple[list[FailedCheck], dict[str, str]]:
        """Evaluates the policy, and returns the failed checks and the audit annotations.

        The failurePolicy isn't applied here.
        """
        if self._conditions is not None:
            started = time.monotonic()
            try:
                # As in kube-apiserver, `namespaceObject` is null in match conditions.
                activation = Activation(attributes, self._runtime, params)
                if not await self._conditions.all_match(activation):
                    return [], {}
            except ExpressionError as error:
                return [self._failure(0, error, started)], {}
        activation = Activation(attributes, self._runtime, params, namespace)
        failures = await self._check(activation)
        annotations = {}
        for key, expression in self._annotations.items():
            started = time.monotonic()
            try:
                value = await activation.evaluate(expression, str, type(None)) or ""
            except ExpressionError as error:
                # Running out of cost budget is handled by the binding's actions, like a failed validation.
                index = 0 if error.error_type == "out_of_budget" else None
                failures.append(self._failure(index, error, started))
                continue
            if value := value.strip():
                annotations[key] = value[:_MAX_ANNOTATION_LENGTH]
        return failures, annotations

    async def _check(self, activation: Activation) -> list[FailedCheck]:
        failures = []
        for index, validation in enumerate(self._validations):
            started = time.monotonic()
            try:
                if not await activation.evaluate(validation.expression, bool):
                    seconds = time.monotonic() - started
                    message = await validation.message(activation)
                    failures.append(FailedCheck(index, message, seconds, reason=validation.reason))
            except ExpressionError as error:
                failures.append(self._failure(index, error, started))
        return failures

    def _failure(self, index: int | None, error: ExpressionError, started: float) -> FailedCheck:
        return FailedCheck(index, str(error), time.monotonic() - started, error.error_type)
