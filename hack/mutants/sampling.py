"""Lists the mutants that Cosmic Ray can make in the code that decides about admission, money, rights and eviction."""

import ast
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from cosmic_ray.ast import ast_nodes, get_ast
from cosmic_ray.mutating import mutate_code
from cosmic_ray.plugins import get_operator

# The modules and subpackages to mutate, by package.
_SCOPE = {
    ".": "admission",
    "apis/garden/v1beta1": "metering/allowed_namespaces metering/claim_increase metering/silence quotas/period",
    "quotaapi/apiserver": "auth filters/authentication filters/authorization",
    "quotaapi/controllers": "billing metering/backdating metering/claim_release metering/silent_clusters shoots",
    "quotaapi/controllers/quotas": "budget_refresh claim_expiration grant_expiration namespace_selection",
    "quotaapi/meter": "claims/rule claims/claim_format controller eviction kueue pricing webhook workloads",
    "quotaapi/meter/cluster": "membership namespace_scope namespaces",
    "quotaapi/meter/inventory": "backlog comparison desired_claims node_prices",
    "quotaapi/quotaserver": "bound_spending computed namespace_resolver restore_guard subresources/approval",
    "quotaapi/quotaserver/reports": "accounts bill scope",
}

# Each operator only gets its most plausible replacement. Any test would notice the others, such as `<<` for `+`.
_ARITHMETIC = ("Add_Sub", "Sub_Add", "Mul_Add", "Div_Mul", "FloorDiv_Mul", "Mod_Sub", "BitOr_BitAnd", "BitAnd_BitOr")
_COMPARISONS = ("Eq_NotEq", "NotEq_Eq", "Lt_LtE", "LtE_Lt", "Gt_GtE", "GtE_Gt", "Is_IsNot", "IsNot_Is")
_OPERATORS = (
    *(f"ReplaceBinaryOperator_{swap}" for swap in _ARITHMETIC),
    *(f"ReplaceComparisonOperator_{swap}" for swap in _COMPARISONS),
    *("ReplaceUnaryOperator_Delete_Not", "ReplaceUnaryOperator_Delete_USub", "AddNot", "NumberReplacer"),
    *("ReplaceTrueWithFalse", "ReplaceFalseWithTrue", "ReplaceAndWithOr", "ReplaceOrWithAnd"),
    *("ReplaceBreakWithContinue", "ReplaceContinueWithBreak", "ZeroIterationForLoop", "ExceptionReplacer"),
)


class Mutant(NamedTuple):
    module: str
    line: int
    column: int
    operator: str
    occurrence: int

    @property
    def site(self) -> str:
        return f"{self.module}:{self.line}:{self.column}"

    def apply(self, source: str) -> str:
        return str(mutate_code(source, get_operator(f"core/{self.operator}")(), self.occurrence))

    def compiles(self) -> bool:
        try:
            ast.parse(self.apply(Path(self.module).read_text()))
        except SyntaxError:
            return False
        return True


def modules() -> Iterator[Path]:
    for package, names in _SCOPE.items():
        for name in names.split():
            path = Path(package, name)
            yield from sorted(path.rglob("*.py")) if path.is_dir() else [path.with_suffix(".py")]


def _declarations(tree: ast.Module) -> Iterator[ast.expr]:
    """Yields the annotations, the decorators and the named numbers, such as timeouts. A test could only repeat them."""
    for node in ast.walk(tree):
        yield from filter(None, [getattr(node, "annotation", None), getattr(node, "returns", None)])
        yield from getattr(node, "decorator_list", [])
    for statement in tree.body:
        if isinstance(statement, ast.Assign | ast.AnnAssign) and isinstance(statement.value, ast.Constant):
            yield statement.value


def mutants(module: Path) -> Iterator[Mutant]:
    source = module.read_text()
    skipped = [
        ((node.lineno, node.col_offset), (node.end_lineno, node.end_col_offset))
        for node in _declarations(ast.parse(source))
    ]
    nodes = list(ast_nodes(get_ast(source)))
    for name in _OPERATORS:
        operator = get_operator(f"core/{name}")()
        found = [(node, position) for node in nodes for position, _ in operator.mutation_positions(node)]
        for occurrence, (node, (line, column)) in enumerate(found):
            # Cosmic Ray mistakes the `*` and `/` in a list of parameters for arithmetic.
            if node.parent.type != "parameters" and not any(start <= (line, column) < end for start, end in skipped):
                yield Mutant(str(module), line, column, name, occurrence)
