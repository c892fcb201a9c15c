"""Compiles the references, variables and charges of a Meter, and evaluates them for an object.

References and variables are evaluated when they are first read, and at most once per object. Each may use the
ones declared before it, and references come first, so there can be no cycles.
"""

import re
from collections.abc import Callable, Iterator
from typing import Any, Final

from admission.meter_pricing.charges import ITEM, Charge, name_problem
from admission.meter_pricing.expression import FieldExpression, InnerFailure, Unpriceable
from admission.meter_pricing.functions import DIALECT
from admission.meter_pricing.keys import ReferencedResource
from admission.meter_pricing.references import Lookup, Reference
from admission.policy.cel.compiler import compile_expression
from admission.policy.cel.datatypes import CompilationError
from admission.policy.cel.evaluation import Declarations, Evaluate, Frame
from admission.policy.cel.syntax import Expr, parse
from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.metric_names import canonical_metric
from apis.meta.field_errors import FieldError, invalid
from apis.meta.values import Object, ReadOnlyObject

COST_LIMIT: Final = 1_000_000
"""The CEL cost limit for one object, shared by all of a Meter's charges. It allows about half a second of
evaluation.
"""

_LOOKUPS: Final = ("_[_]", "_[?_]")

FieldPath = tuple[str, ...]
"""The path to a field of an object, as a tuple of field names. An empty path means the whole object."""


class Program:
    """The compiled expressions of a Meter's spec, which must already match the schema.

    * `errors` lists the fields that fail to compile. If there are any, no object can be priced.
    * `resources` contains the Kubernetes resources whose objects `spec.references` looks up.
    * `written_metrics` contains the metric names that appear as literals in the Meter. Tenants can't have
      invented these names.
    * `name_patterns` covers all names that the charges can yield, apart from those of `podResources`. In a pattern,
      `*` stands for text that is computed at run time.
    * `calls_pod_resources` is true if an expression uses the whole result of `podResources`, rather than
      looking up a single metric in it.
    * `paths` contains the fields of the object that the expressions read. A path also covers all
      fields below it.
    """

    def __init__(self, spec: ReadOnlyObject) -> None:
        self.errors: list[FieldError] = []
        self.resources: set[ReferencedResource] = set()
        self.written_metrics: set[str] = set()
        self.name_patterns: set[str] = set()
        self.calls_pod_resources = False
        self.paths: set[FieldPath] = set()
        self._scope: dict[str, Evaluate] = {"object": lambda frame: frame.inputs["object"]}
        for path, entry in _entries(spec, "references"):
            self._declare(f"references.{entry['name']}", self._reference(path, entry))
        for path, entry in _entries(spec, "variables"):
            variable = self._compile(path, entry, "expression", self._scope)
            self._declare(f"variables.{entry['name']}", variable.evaluate)
        self._charges = [self._charge(path, entry) for path, entry in _entries(spec, "charges")]
        self._charge_paths = frozenset(self.paths)
        self._paused_if = self._optional("spec", dict(spec), "pausedIf", self._scope)

    def evaluate(self, obj: Object, lookup: Lookup, cost_limit: int = COST_LIMIT) -> Usage:
        """Evaluates the Meter's charges for an object and returns their sum. Raises Unpriceable if that fails."""
        if self.errors:
            raise Unpriceable(f"the Meter is invalid: {self.errors[0]}")
        usage: Usage = {}
        frame = Frame({"object": obj, "lookup": lookup, "known": {}}, cost_limit)
        for charge in self._charges:
            charge.add_to(usage, frame)
        return usage

    def is_paused(self, obj: Object, lookup: Lookup, cost_limit: int = COST_LIMIT) -> bool:
        """Evaluates the Meter's `pausedIf` for an object. Raises Unpriceable if that fails."""
        if self._paused_if is None:
            return False
        result = self._paused_if.evaluate(Frame({"object": obj, "lookup": lookup, "known": {}}, cost_limit))
        if not isinstance(result, bool):
            raise self._paused_if.error("the result must be true or false")
        return result

    def reads_the_same(self, new: Object, old: Object) -> bool:
        """Reports whether two objects agree in all fields that the references, variables and charges read."""
        return all(_follow(new, path) == _follow(old, path) for path in self._charge_paths)

    def _declare(self, name: str, compute: Evaluate) -> None:
        def read(frame: Frame) -> Any:
            frame.charge(2)
            known = frame.inputs["known"]
            if name not in known:
                try:
                    known[name] = compute(frame)
                except Unpriceable as error:
                    known[name] = error
            if type(value := known[name]) is Unpriceable:
                raise InnerFailure(value)
            return value

        self._scope[name] = read

    def _reference(self, path: str, entry: Object) -> Callable[[Frame], Any]:
        resources = {}
        for listed in entry["resources"]:
            group, _, version = listed["apiVersion"].rpartition("/")
            resources[listed.get("kind", "")] = ReferencedResource(group, version, listed["resource"])
        self.resources.update(resources.values())
        reference = Reference(
            resources,
            self._optional(path, entry, "objectKind", self._scope),
            self._optional(path, entry, "objectNamespace", self._scope),
            self._compile(path, entry, "objectName", self._scope),
            bool(entry.get("optional")),
        )

        def resolve(frame: Frame) -> Any:
            namespace = frame.inputs["object"].get("metadata", {}).get("namespace", "")
            return reference.resolve(frame, namespace, frame.inputs["lookup"])

        return resolve

    def _charge(self, path: str, entry: Object) -> Charge:
        for_each = self._optional(path, entry, "forEach", self._scope)
        scope = dict(self._scope)
        if for_each is not None:
            scope[ITEM] = lambda frame: frame.bound[ITEM]
        times = self._optional(path, entry, "times", scope)
        return Charge(for_each, times, self._compile(path, entry, "metrics", scope))

    def _optional(self, path: str, entry: Object, key: str, scope: Declarations) -> FieldExpression | None:
        return self._compile(path, entry, key, scope) if entry.get(key) else None

    def _compile(self, path: str, entry: Object, key: str, scope: Declarations) -> FieldExpression:
        field = f"{path}.{key}"
        text = entry[key]
        try:
            program = compile_expression(text, scope, DIALECT)
        except CompilationError as error:
            detail = f"compilation failed: {error}{_hint(error, scope)}"
            self.errors.append(invalid(field, text, detail))
            return FieldExpression(field, text, lambda _frame: None)
        tree = parse(text)
        self.paths.update(_paths(tree))
        for node in _nodes(tree):
            if node.kind == "literal" and type(node.value) is str:
                self.written_metrics.update(filter(None, [canonical_metric(node.value)]))
            self.calls_pod_resources |= _is_pod_resources(node)
        if key == "metrics":
            self.name_patterns.update(_name_patterns(tree))
            self.errors += [invalid(field, text, problem) for problem in _metrics_problems(tree)]
        return FieldExpression(field, text, program)


def _follow(value: object, path: FieldPath) -> tuple[object, ...]:
    """Returns a tuple with the value at a path, or an empty one. To an expression, a missing field isn't null."""
    for name in path:
        if not isinstance(value, dict) or name not in value:
            return ()
        value = value[name]
    return (value,)


def _hint(error: CompilationError, scope: Declarations) -> str:
    if re.fullmatch("[KMGTPE]i?|m|k", error.unexpected):
        return "; write a quantity as a string, such as '10Gi'"
    if not error.undeclared:
        return ""
    needs_list = error.undeclared == ITEM
    return f"; this expression may use {', '.join(scope)}" + (
        f"; {ITEM} is available only in times and metrics, and only if the charge has forEach" if needs_list else ""
    )


def _entries(spec: ReadOnlyObject, key: str) -> Iterator[tuple[str, Object]]:
    return ((f"spec.{key}[{index}]", entry) for index, entry in enumerate(spec.get(key) or ()))


def _nodes(tree: Expr) -> Iterator[Expr]:
    """Yields the nodes of a syntax tree. The caller searches them for the names of charged metrics.

    In a lookup of the form `podResources(spec)[name]`, `name` is skipped. Such a lookup only reads an amount,
    and doesn't charge that metric.
    """
    pending = [tree]
    while pending:
        node = pending.pop()
        yield node
        if node.kind == "call" and node.value in _LOOKUPS and _is_pod_resources(node.operands[0]):
            pending += node.operands[0].operands
        else:
            pending += node.operands


def _paths(tree: Expr) -> Iterator[FieldPath]:
    """Finds the fields of `object` that an expression reads, and yields their paths.

    A path ends before any key that is computed at run time. For example, `object.spec[key].size` yields
    `("spec",)`.
    """
    pending: list[tuple[Expr, FieldPath]] = [(tree, ())]
    while pending:
        node, below = pending.pop()
        key = node.operands[1] if node.kind == "call" and node.value in _LOOKUPS else None
        if node.kind == "name" and node.value == "object":
            yield below
        elif node.kind == "select":
            pending.append((node.operands[0], (node.value, *below)))
        elif key is not None and key.kind == "literal" and type(key.value) is str:
            pending.append((node.operands[0], (key.value, *below)))
        else:
            pending += ((operand, ()) for operand in node.operands)


def _is_pod_resources(node: Expr) -> bool:
    return node.kind == "call" and node.value == "podResources"


def _metrics_problems(node: Expr) -> Iterator[str]:
    """Yields the mistakes in a `metrics` expression. It only finds those that are visible without evaluation."""
    if node.kind == "conditional":
        for branch in node.operands[1:]:
            yield from _metrics_problems(branch)
    elif node.kind == "list_of" or (node.kind == "literal" and node.value is not None):
        yield "must be a map from metrics to amounts, such as {'example.com/instances': 1}"
    elif node.kind == "map_of":
        for key in _keys(node):
            if key.kind == "literal" and (problem := name_problem(key.value)):
                yield problem


def _keys(map_literal: Expr) -> Iterator[Expr]:
    for entry in map_literal.operands:
        key = entry.operands[0]
        yield key.operands[0] if key.kind == "optional_item" else key


def _name_patterns(node: Expr) -> Iterator[str]:
    """Yields patterns for the keys in the result of a `metrics` expression, such as `example.com/gpu.*`."""
    if node.kind == "conditional":
        for branch in node.operands[1:]:
            yield from _name_patterns(branch)
    elif node.kind == "map_of":
        yield from map(_text_pattern, _keys(node))
    elif node.kind != "literal" and not _is_pod_resources(node):
        yield "*"


def _text_pattern(node: Expr) -> str:
    if node.kind == "call" and node.value == "_+_":
        return "".join(map(_text_pattern, node.operands))
    return str(node.value) if node.kind == "literal" else "*"
