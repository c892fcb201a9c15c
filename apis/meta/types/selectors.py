"""Label and field selectors, with the same grammar, canonical form and error messages as apimachinery.

A selector is parsed once, and then applied to every object in a list and every event in a watch. It is
therefore compiled into a function (see `requirements`).
"""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NoReturn

from apis.meta import field_errors
from apis.meta.types import names
from apis.meta.types.requirements import Matcher, Requirement, field_matcher, is_int64, label_matcher


@dataclass(frozen=True, slots=True)
class LabelSelector:
    """A parsed label selector. `matches` tests an object's labels, and `str()` returns the canonical form."""

    text: str
    empty: bool
    matches: Matcher = field(compare=False, repr=False)

    @classmethod
    def parse(cls, text: str) -> LabelSelector:
        """Parses a label selector. Raises ValueError."""
        return cls._of(_LabelSelectorParser(text).requirements())

    @classmethod
    def of_object(cls, selector: Mapping[str, Any]) -> LabelSelector:
        """Builds a selector from a metav1.LabelSelector object. An empty one matches everything. Raises ValueError."""
        requirements = _requirements_of(selector)
        for requirement in requirements:
            if messages := names.label_key(requirement.key):
                raise ValueError(f"{requirement.key!r}: {'; '.join(messages)}")
        return cls._of([_checked(requirement) for requirement in requirements])

    @classmethod
    def _of(cls, requirements: list[Requirement]) -> LabelSelector:
        return cls(_text_of(requirements), not requirements, label_matcher(requirements))

    def intersection(self, other: LabelSelector) -> LabelSelector:
        """Returns a selector that matches only the objects that both selectors match.

        Its text lists this selector's requirements first, followed by the other's.
        """
        text = ",".join(filter(None, (self.text, other.text)))
        return LabelSelector(text, not text, lambda labels: self.matches(labels) and other.matches(labels))

    def __str__(self) -> str:
        return self.text


_OBJECT_OPERATORS: Final = {"In": "in", "NotIn": "notin", "Exists": "exists", "DoesNotExist": "!"}


def _requirements_of(selector: Mapping[str, Any]) -> list[Requirement]:
    labels: Mapping[str, str] = selector.get("matchLabels") or {}
    requirements = [Requirement(key, "=", (value,)) for key, value in labels.items()]
    for expression in selector.get("matchExpressions") or ():
        operator = _OBJECT_OPERATORS.get(expression["operator"])
        values = tuple(sorted(set(expression.get("values") or ())))
        if operator is None:
            raise ValueError(f"{expression['operator']!r} is not a valid label selector operator")
        if bool(values) is not (operator in ("in", "notin")):
            needs = "must have no values" if values else "must have values"
            raise ValueError(f"{expression['operator']} {needs}")
        requirements.append(Requirement(expression["key"], operator, values))
    return requirements


def _text_of(requirements: list[Requirement]) -> str:
    return ",".join(map(str, sorted(requirements, key=lambda requirement: requirement.key)))


def label_selector_text(selector: Mapping[str, Any]) -> str:
    """Formats a valid metav1.LabelSelector, like FormatLabelSelector, without validating or compiling it."""
    return _text_of(_requirements_of(selector))


def label_selector_object(text: str) -> dict[str, Any]:
    """Converts a selector's text into a metav1.LabelSelector, like ParseToLabelSelector. Raises ValueError."""
    operators = {"=": "In", "==": "In", "!=": "NotIn"} | {
        operator: name for name, operator in _OBJECT_OPERATORS.items()
    }
    labels: dict[str, str] = {}
    expressions = []
    for requirement in _LabelSelectorParser(text).requirements():
        if requirement.operator not in operators:
            raise ValueError(f"the operator {requirement.operator} cannot be stored in an object")
        if requirement.operator in ("=", "==") and requirement.key not in labels:
            labels[requirement.key] = requirement.values[0]
        else:
            values = {"values": list(requirement.values)} if requirement.values else {}
            expressions.append({"key": requirement.key, "operator": operators[requirement.operator], **values})
    selector = {"matchLabels": labels, "matchExpressions": expressions}
    return {name: part for name, part in selector.items() if part}


_WORD = re.compile(r"==|!=|[=!(),><]|[^ \t\r\n=!(),><]+")
_SYMBOLS: Final = frozenset(("==", "!=", "=", "!", "(", ")", ",", ">", "<"))
_OPERATORS: Final = ("in", "notin", "=", "==", "!=", "gt", "lt")
_BINARY: Final = frozenset(("in", "notin", "=", "==", "!=", ">", "<"))
_END: Final = ""


class _LabelSelectorParser:
    """A recursive-descent parser for label selectors. An empty token marks the end of the input."""

    def __init__(self, text: str) -> None:
        self._words: Iterator[str] = (match[0] for match in _WORD.finditer(text))
        self._word = next(self._words, _END)

    def _peek(self) -> str:
        return self._word

    def _next(self) -> str:
        word = self._word
        self._word = next(self._words, _END)
        return word

    def requirements(self) -> list[Requirement]:
        found: list[Requirement] = []
        while (word := self._peek()) != _END:
            if word in _SYMBOLS and word != "!":
                raise ValueError(f"found '{word}', expected: !, identifier, or 'end of string'")
            try:
                found.append(self._requirement())
            except ValueError as e:
                raise ValueError(f"unable to parse requirement: {e}") from e
            self._separator()
        return found

    def _separator(self) -> None:
        word = self._next()
        if word not in (_END, ","):
            raise ValueError(f"found '{word}', expected: ',' or 'end of string'")
        following = self._peek()
        if word == "," and following != "!" and not _is_identifier(following):
            raise ValueError(f"found '{following}', expected: identifier after ','")

    def _requirement(self) -> Requirement:
        word = self._next()
        negated = word == "!"
        key = self._next() if negated else word
        if not _is_identifier(key):
            _unexpected(key, "identifier")
        if messages := names.label_key(key):
            raise ValueError(f"<nil>: {field_errors.invalid('', key, '; '.join(messages)).message}")
        if negated:
            return Requirement(key, "!")
        if self._peek() in (_END, ","):
            return Requirement(key, "exists")
        operator = self._next()
        if operator not in _BINARY:
            _unexpected(operator, ", ".join(_OPERATORS))
        values = self._values() if operator in ("in", "notin") else {self._exact_value()}
        return _checked(Requirement(key, operator, tuple(sorted(values))))

    def _exact_value(self) -> str:
        if self._peek() in (_END, ","):
            return ""
        word = self._next()
        if not _is_identifier(word):
            _unexpected(word, "identifier")
        return word

    def _values(self) -> set[str]:
        word = self._next()
        if word != "(":
            raise ValueError(f"found '{word}' expected: '('")
        values: set[str] = set()
        previous = ","
        while (word := self._next()) != ")":
            if word == ",":
                if previous == ",":
                    values.add("")
            elif not _is_identifier(word):
                _unexpected(word, _expected_in_list(previous, bool(values)))
            elif previous != ",":
                _unexpected(word, "',' or ')'")
            else:
                values.add(word)
            previous = word
        if previous == ",":
            values.add("")
        return values


def _expected_in_list(previous: str, any_value: bool) -> str:
    if previous != ",":
        return "',' or ')'"
    return "',', or identifier" if any_value else "',', ')' or identifier"


def _is_identifier(word: str) -> bool:
    return word != _END and word not in _SYMBOLS


def _unexpected(word: str, expected: str) -> NoReturn:
    raise ValueError(f"found '{word}', expected: {expected}")


def _checked(requirement: Requirement) -> Requirement:
    errors: list[field_errors.FieldError] = []
    if requirement.operator in (">", "<") and not is_int64(requirement.values[0]):
        detail = "for 'Gt', 'Lt' operators, the value must be an integer"
        errors.append(field_errors.invalid("values[0]", requirement.values[0], detail))
    for index, value in enumerate(requirement.values):
        if messages := names.label_value(value):
            path = f"values[{index}][{requirement.key}]"
            errors.append(field_errors.invalid(path, value, "; ".join(messages)))
            if len(errors) >= field_errors.MAX_ERRORS:
                break
    if len(errors) == 1:
        raise ValueError(str(errors[0]))
    if errors:
        raise ValueError(f"[{', '.join(str(error) for error in errors)}]")
    return requirement


@dataclass(frozen=True, slots=True)
class FieldSelector:
    """A parsed field selector.

    `matches` tests an object's selectable fields, and treats an absent field as an empty string. `str()`
    returns the canonical form.
    """

    text: str
    empty: bool
    matches: Matcher = field(compare=False, repr=False)
    _exact: Mapping[str, str] = field(default_factory=dict, repr=False)

    @classmethod
    def parse(cls, text: str, supported: Collection[str]) -> FieldSelector:
        """Parses a field selector. Raises ValueError if it is malformed or uses a field that isn't in `supported`."""
        parts = sorted(match[1] for match in _TERMS.finditer(text))
        terms = [_parse_term(text, part) for part in parts if part]
        for name, _, _ in terms:
            if name not in supported:
                raise ValueError(f"field label not supported: {name}")
        canonical = ",".join(f"{name}{operator}{escape_field_value(value)}" for name, operator, value in terms)
        exact: dict[str, str] = {}
        for name, operator, value in terms:
            if operator == "=":
                exact.setdefault(name, value)
        requirements = [Requirement(name, operator, (value,)) for name, operator, value in terms]
        return cls(canonical, not terms, field_matcher(requirements), exact)

    def exact(self, name: str) -> str | None:
        """Returns the exact value that the selector requires the field `name` to have, or None if there isn't one."""
        return self._exact.get(name)

    def first_exact(self) -> tuple[str, str] | None:
        """Returns the name and the value in the first term of the form `name=value`, if there is one."""
        return next(iter(self._exact.items()), None)

    def requires(self, name: str) -> bool:
        """Returns whether the selector has the term `name!=`, which only matches objects that have this field."""
        return f"{name}!=" in _TERMS.findall(self.text)

    def __str__(self) -> str:
        return self.text


_TERMS = re.compile(r"((?:[^\\,]|\\.|\\\Z)*)(?:,|\Z)", re.DOTALL)
_OPERATOR = re.compile("!=|==|=")
_UNESCAPED = re.compile(r"\\(.?)|([,=])", re.DOTALL)


def _parse_term(text: str, term: str) -> tuple[str, str, str]:
    match = _OPERATOR.search(term)
    if match is None:
        raise ValueError(f"invalid selector: '{text}'; can't understand '{term}'")
    operator = "!=" if match[0] == "!=" else "="
    value = _UNESCAPED.sub(_unescape, term[match.end() :])
    return term[: match.start()], operator, value


def _unescape(match: re.Match[str]) -> str:
    escaped, bare = match.groups()
    if bare:
        code = ord(bare)
        raise ValueError(f"invalid field selector: unescaped character in value: {code}")
    if escaped not in ("\\", ",", "="):
        raise ValueError(f"invalid field selector: invalid escape sequence: {match[0]}")
    return str(escaped)


def escape_field_value(value: str) -> str:
    return re.sub(r"([\\,=])", r"\\\1", value)
