"""Parses CEL according to its language definition, except that protobuf messages aren't supported."""

import re
from typing import Any, Final

import lark

from admission.policy.cel.datatypes import CompilationError, UInt
from apis.meta.values import valueclass

MAX_LENGTH: Final = 100_000
"""cel-go's limit on the length of an expression, in code points."""

_GRAMMAR: Final = r"""
?start: any_of | any_of "?" any_of ":" start -> conditional
?any_of: all_of ("||" all_of)*
?all_of: relation ("&&" relation)*
!?relation: sum | relation ("<" | "<=" | ">" | ">=" | "==" | "!=" | "in") sum -> binary
!?sum: product | sum ("+" | "-") product -> binary
!?product: unary | product ("*" | "/" | "%") unary -> binary
!?unary: member | ("!" | "-") unary -> prefix
?member: primary
    | member "." NAME -> select
    | member "." "?" NAME -> optional_select
    | member "." NAME _arguments -> method
    | member "[" start "]" -> index
    | member "[" "?" start "]" -> optional_index
?primary: "(" start ")"
    | "."? NAME -> name
    | "."? NAME _arguments -> call
    | "[" (item ("," item)*)? ","? "]" -> list_of
    | "{" (entry ("," entry)*)? ","? "}" -> map_of
    | INTEGER -> integer
    | DOUBLE -> double
    | TEXT -> text
_arguments: "(" (start ("," start)*)? ")"
?item: start | "?" start -> optional_item
entry: item ":" start

NAME: /[_a-zA-Z][_a-zA-Z0-9]*/
INTEGER: /(0x[0-9a-fA-F]+|[0-9]+)[uU]?/
DOUBLE.2: /[0-9]*\.[0-9]+([eE][+-]?[0-9]+)?|[0-9]+[eE][+-]?[0-9]+/
TEXT.2: /[bB]?[rR]("{3}[\s\S]*?"{3}|'{3}[\s\S]*?'{3}|"[^"\n\r]*"|'[^'\n\r]*')/
    | /[bB]?("{3}(\\.|[^\\])*?"{3}|'{3}(\\.|[^\\])*?'{3}|"(\\.|[^"\\\n\r])*"|'(\\.|[^'\\\n\r])*')/
%ignore /[ \t\n\r\f]+|\/\/[^\n]*/
"""

_KEYWORDS: Final = {"true": True, "false": False, "null": None}
_ESCAPE: Final = re.compile(r"\\(?:([xX][0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|U00[0-9a-fA-F]{6})|([0-3][0-7]{2})|(.))")
_ESCAPED: Final = dict(zip("abfnrtv\\?\"'`", "\a\b\f\n\r\t\v\\?\"'`", strict=True))


@valueclass
class Expr:
    """A node of the syntax tree. Its `value` is a literal, or the name of a variable, field or function.

    Operators and methods are represented as function calls. For example, `a + b` calls `_+_` and `a.f(b)`
    calls `.f`, both with the operands `a` and `b`.
    """

    kind: str
    value: Any = None
    operands: tuple[Expr, ...] = ()

    def dotted_name(self) -> str:
        """Returns the name if the expression has the form `a.b.c`, and otherwise an empty string."""
        if self.kind == "select" and (prefix := self.operands[0].dotted_name()):
            return f"{prefix}.{self.value}"
        return self.value if self.kind == "name" else ""


@lark.v_args(inline=True)
class _ExprBuilder(lark.Transformer[lark.Token, Expr]):
    """Builds the syntax tree, using one method for each grammar rule.

    A rule that has no method becomes a node whose kind is the rule's name.
    """

    def __default__(self, rule: str, children: list[Any], _meta: object) -> Any:
        if rule.startswith("_"):  # Lark splices the children of such trees into their parent.
            return lark.Tree(rule, children)
        return Expr(str(rule), None, tuple(children))

    def binary(self, left: Expr, operator: str, right: Expr) -> Expr:
        return self.call(f"_{operator}_", left, right)

    def prefix(self, operator: str, operand: Expr) -> Expr:
        if operator == "-" and type(operand.value) is int and operand.value > 0:
            return Expr("literal", -operand.value)  # The smallest int has no positive counterpart.
        return self.call(f"{operator}_", operand)

    def select(self, operand: Expr, field: str) -> Expr:
        return Expr("select", str(field), (operand,))

    def optional_select(self, operand: Expr, field: str) -> Expr:
        return self.optional_index(operand, Expr("literal", str(field)))

    def index(self, operand: Expr, key: Expr) -> Expr:
        return self.call("_[_]", operand, key)

    def optional_index(self, operand: Expr, key: Expr) -> Expr:
        return self.call("_[?_]", operand, key)

    def method(self, target: Expr, name: str, *arguments: Expr) -> Expr:
        return self.call(f".{name}", target, *arguments)

    def call(self, name: str, *arguments: Expr) -> Expr:
        return Expr("call", str(name), arguments)

    def name(self, name: str) -> Expr:
        return Expr("literal", _KEYWORDS[name]) if name in _KEYWORDS else Expr("name", str(name))

    def integer(self, token: str) -> Expr:
        number = int(token.rstrip("uU"), 16 if token.startswith("0x") else 10)
        return Expr("literal", UInt(number) if token[-1] in "uU" else number)

    def double(self, token: str) -> Expr:
        return Expr("literal", float(token))

    def text(self, token: str) -> Expr:
        quoted = token.lstrip("bBrR")
        flags = token[: -len(quoted)].lower()
        text = quoted[3:-3] if quoted.startswith(quoted[0] * 3) else quoted[1:-1]
        if "b" in flags:  # Use one character per byte, as escape sequences do.
            text = text.encode().decode("latin-1")
        if "r" not in flags:
            text = _ESCAPE.sub(_unescape, text)
        encoded = text.encode("latin-1" if "b" in flags else "utf-8")  # Refuses surrogates.
        return Expr("literal", encoded if "b" in flags else text)


def _unescape(escape: re.Match[str]) -> str:
    hexadecimal, octal, character = escape.groups()
    if character is None:
        return chr(int(octal, 8) if octal else int(hexadecimal[1:], 16))
    if character not in _ESCAPED:
        raise ValueError(f"invalid escape sequence {escape[0]}")
    return _ESCAPED[character]


_PARSER: Final = lark.Lark(_GRAMMAR, parser="lalr", lexer="basic", transformer=_ExprBuilder())


def parse(text: str) -> Expr:
    """Returns the syntax tree of an expression. Raises CompilationError."""
    if len(text) > MAX_LENGTH:
        raise CompilationError(f"the expression is longer than {MAX_LENGTH} characters")
    try:
        return _PARSER.parse(text)  # type: ignore[return-value]  # It is the transformer's result.
    except (lark.UnexpectedToken, lark.UnexpectedCharacters) as error:
        found = error.token if isinstance(error, lark.UnexpectedToken) else error.char
        raise CompilationError(
            f"Syntax error at {error.line}:{error.column}: unexpected '{found or '<EOF>'}'", unexpected=str(found)
        ) from error
    except ValueError as error:
        raise CompilationError(f"Syntax error: {error}") from error
