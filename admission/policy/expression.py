"""Compiles the CEL expressions of policies and webhooks, defines their variables, and evaluates them for a request."""

import logging
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final, Protocol

from admission.attributes import Attributes, admission_request
from admission.policy.cel.datatypes import TYPE_NAMES, CompilationError, EvaluationError, type_name
from admission.policy.cel.evaluation import CostLimitExceeded, Declarations, Evaluate, Frame
from admission.policy.cel.library.authorizer_functions import (
    AccessCheck,
    AccessDecision,
    AuthorizerValue,
    DecisionNeeded,
    ResourceCheck,
)
from apis.meta.errors import StatusError
from apis.meta.user import UserInfo, service_account
from apis.meta.values import Object

log = logging.getLogger(__name__)

COST_LIMIT: Final = 2_000_000
"""The maximum cost of one expression. It corresponds to at most about one second and 100 MB."""

_INLINE_COST: Final = 16_000
"""The maximum cost that one expression may use on the event loop.

This much work takes less than 10 ms. An expression that needs more is restarted in a thread.
"""

_INLINE_BUDGET: Final = 5 * _INLINE_COST
"""The maximum total cost that the expressions of one `Activation` may use on the event loop."""

_MAX_ACCESS_CHECKS: Final = 16
"""Limits the number of authorization checks in one expression, because each may need a call to the cluster.

Each check is charged the cost limit divided by this number.
"""


def _inputs(*names: str) -> Declarations:
    def read(name: str) -> Evaluate:
        return lambda frame: frame.inputs[name]

    return {name: read(name) for name in names}


REQUEST: Final = _inputs("object", "oldObject", "request", "namespaceObject")
AUTHORIZER: Final = _inputs("authorizer", "authorizer.requestResource")
PARAMS: Final = _inputs("params")


class Expression:
    """A compiled expression. If the text does not compile, `program` is None and `problem` says why."""

    def __init__(self, text: str, scope: Declarations) -> None:
        # Import lazily, so that a server without expressions doesn't load the parser, RE2 and the function
        # library.
        from admission.policy.cel.compiler import compile_expression

        self.text = text
        self.program: Evaluate | None = None
        self.problem = ""
        try:
            self.program = compile_expression(text, scope)
        except CompilationError as error:
            self.problem = f"compilation failed: {error}"
            log.warning("The admission expression %.500r does not compile: %s", text, error)


def lazy_variable(name: str, expression: Expression) -> Evaluate:
    """Returns a function that reads `variables.<name>`.

    The variable is evaluated at most once per `Activation`, and its cost is charged to the first expression
    that reads it.
    """

    def compute(frame: Frame) -> Any:
        if expression.program is None:
            return EvaluationError(f"fails to compile: {expression.problem}")
        try:
            return expression.program(frame)
        except EvaluationError as error:
            return EvaluationError(f"fails to evaluate: {error}")

    def read(frame: Frame) -> Any:
        frame.charge(2)
        known = frame.inputs["variables"]
        if expression not in known:
            known[expression] = compute(frame)
        if type(value := known[expression]) is EvaluationError:
            raise EvaluationError(f'composited variable "{name}" {value}')
        return value

    return read


class ExpressionError(Exception):
    """Raised when an expression can't be evaluated.

    `error_type` classifies the error for metrics, using the same label values as kube-apiserver.
    """

    def __init__(self, message: str, error_type: str = "invalid_error") -> None:
        super().__init__(message)
        self.error_type = error_type


class AuthorizerAnswer(Protocol):
    @property
    def allowed(self) -> bool: ...
    @property
    def reason(self) -> str: ...


class AccessChecker(Protocol):
    """The server's authorizer."""

    async def authorize(self, user: UserInfo, check: AccessCheck, /) -> AuthorizerAnswer:
        """Decides whether the user may perform the action in `check`. Raises StatusError if it can't decide."""
        ...


class Threads(Protocol):
    """The server's thread pool for long computations."""

    async def run(self, size: int, function: Callable[[Frame], Any], frame: Frame, /) -> Any:
        """Calls `function(frame)` in a thread and returns its result.

        `size` is the size of the input in bytes. The pool uses it to keep track of how much work is waiting.
        """
        ...


@dataclass(frozen=True, slots=True)
class Runtime:
    """The server components that expressions depend on, and the maximum cost of one expression."""

    authorizer: AccessChecker
    threads: Threads
    cost_limit: int = COST_LIMIT


class _Inputs(dict[str, Any]):
    """The values of the variables that expressions can use. Rarely used values are built on first access."""

    attributes: Attributes
    decisions: dict[AccessCheck, AccessDecision]

    def __missing__(self, name: str) -> Any:
        attributes = self.attributes
        if name == "request":
            self[name] = admission_request(attributes)
        elif name == "authorizer":
            self[name] = AuthorizerValue(self.decisions, AccessCheck())
        else:
            check = AccessCheck(
                group=attributes.resource.group,
                resource=attributes.resource.plural,
                subresource=attributes.subresource,
                namespace=attributes.namespace,
                name=attributes.name,
            )
            self[name] = ResourceCheck(self.decisions, check)
        return self[name]


class Activation:
    """The context for evaluating expressions against one request and one parameter object.

    The expressions share their variables, their authorization decisions and a cost budget. The budget is
    twice the cost limit of a single expression, and no further expression is started once it has been used
    up.
    """

    def __init__(
        self, attributes: Attributes, runtime: Runtime, params: Object | None = None, namespace: Object | None = None
    ) -> None:
        self.attributes = attributes
        self._runtime = runtime
        self._budget = 2 * runtime.cost_limit
        self._inline_budget = _INLINE_BUDGET
        self._inputs = _Inputs(
            object=attributes.obj, oldObject=attributes.old, params=params, namespaceObject=namespace, variables={}
        )
        self._inputs.attributes = attributes
        self._inputs.decisions = {}

    async def evaluate(self, expression: Expression, *result_types: type) -> Any:
        """Evaluates an expression and returns its result, which must have one of `result_types`.

        If evaluation fails, raises ExpressionError with the same message as kube-apiserver.
        """
        if expression.program is None:
            raise ExpressionError(f"compilation error: {expression.problem}", "compile_error")
        if self._budget <= 0:
            raise ExpressionError(
                "validation failed due to running out of cost budget, no further validation rules will be run",
                "out_of_budget",
            )
        limit = self._runtime.cost_limit
        frame = Frame(self._inputs, limit)
        problem = ""
        try:
            while True:
                try:
                    return _checked(await self._run(expression.program, frame), result_types)
                except DecisionNeeded as needed:
                    frame.charge(limit // _MAX_ACCESS_CHECKS)
                    self._inputs.decisions[needed.check] = await self._decide(needed.check)
        except EvaluationError as error:
            problem = str(error)
        except CostLimitExceeded:
            problem = "operation cancelled: actual cost limit exceeded"
        except RecursionError:
            problem = "operation cancelled: values or variables are nested too deeply"
        finally:
            self._budget -= limit - max(frame.left, 0)
        raise ExpressionError(f"expression '{expression.text}' resulted in error: {problem}")

    async def _run(self, program: Evaluate, frame: Frame) -> Any:
        """Runs a program on the event loop, and restarts it in a thread if it turns out to be expensive.

        We can't predict the cost from the size of the object, because one expression reads a single field
        while another compares all pairs of items.
        """
        allowed = min(_INLINE_COST, self._inline_budget, frame.left)
        inline = Frame(self._inputs, allowed)
        try:
            return program(inline)
        except CostLimitExceeded:
            pass
        finally:
            spent = allowed - max(inline.left, 0)
            self._inline_budget -= spent
            frame.left -= spent
        # Pass a size of 0, because the registry has already counted the bytes of a large request.
        return await self._runtime.threads.run(0, program, frame)

    async def _decide(self, check: AccessCheck) -> AccessDecision:
        user = self.attributes.user
        if check.service_account is not None:
            user = service_account(*check.service_account)
        try:
            answer = await self._runtime.authorizer.authorize(user, check)
        except StatusError as error:
            return AccessDecision(allowed=False, error=error.message)
        return AccessDecision(answer.allowed, answer.reason)


def _checked(result: object, types: tuple[type, ...]) -> object:
    if type(result) not in types:
        wanted = " or ".join(TYPE_NAMES[expected] for expected in types)
        raise EvaluationError(f"must evaluate to {wanted} but got {type_name(result)}")
    return result
