"""Finds preserved unknown fields that were probably meant for a declared one: `gpus` for `gpu`.

A struct that preserves unknown fields cannot reject them. If a declared field determines the charge of an object,
a misspelling must not go unnoticed. Such fields are listed in `Struct.aliases`, with other names that users may
have in mind. An unknown field resembles a listed one if

* it is one of its aliases,
* it differs only in case, dashes, underscores or a plural s,
* it has one letter more or less, or two adjacent letters swapped,
* it has one other letter, and the listed name has at least LONG letters,
* it has two of these differences but the same first letter, and the listed name has at least 2 * LONG letters.

Short names are compared more strictly, because many similar ones have a meaning of their own (`tpu`).
"""

import re
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any, Final

from apis.meta.encoding import codec
from apis.meta.field_errors import MAX_ERRORS
from apis.meta.schema.structural import ListOf, MapOf, SchemaNode, Struct
from apis.meta.values import Object, valueclass

LONG: Final = 5
_LONGEST: Final = 64
"""Longer names are neither compared nor cached, which bounds the time and memory that a client can use."""

Meant = Callable[[str], str | None]
"""A function that returns the declared field that an unknown name probably stands for, or None."""

Matcher = Callable[[Struct], Meant | None]
"""A function that returns the `Meant` of a struct, or None if its unknown fields are of no interest."""


@valueclass
class NearMiss:
    """An unknown field `name` at `path` in the object `holder`, which resembles the declared field `meant`."""

    path: str
    name: str
    meant: str
    holder: Object

    def message(self) -> str:
        return f'unknown field "{self.path}" (it is ignored; did you mean "{self.meant}"?)'

    def identity(self) -> tuple[str, object, bytes]:
        """Returns a value that does not depend on the position in lists, to find the same field in another version."""
        place = re.sub(r"\[\d+\]", "", self.path)
        named = self.holder.get("name")
        return place, named if type(named) is str else None, codec.encode(self.holder[self.name])


Finder = Callable[[Any, str, list[NearMiss]], None]
"""A function that takes a value and its path, and appends the near misses in it to a list."""


def meaning(aliases: Mapping[str, tuple[str, ...]]) -> Meant:
    """Compiles the aliases of a struct. The closest field is chosen, or the first one declared."""
    declared = {_letters(name): name for name in aliases}
    known = {
        _letters(alias): name for name, others in aliases.items() for alias in others
    } | declared

    @lru_cache(maxsize=2048)
    def meant(name: str) -> str | None:
        letters = _letters(name)
        for form in (letters, f"{letters}s", letters.removesuffix("s")):
            if form in known:
                return known[form]
        for edits in (1, 2):
            for word, field in declared.items():
                allowed = edits == 1 or (len(word) >= 2 * LONG and letters[:1] == word[0])
                if allowed and _within(letters, word, edits, replace=len(word) >= LONG):
                    return field
        return None

    return lambda name: meant(name) if len(name) <= _LONGEST else None


def _letters(name: str) -> str:
    return name.lower().replace("-", "").replace("_", "")


def _within(a: str, b: str, edits: int, *, replace: bool) -> bool:
    """Reports whether at most `edits` changes turn `a` into `b`. Letters may only be replaced if `replace` is set."""
    if abs(len(a) - len(b)) > edits or len(set(a) - set(b)) > edits:
        return False
    at = 0
    for x, y in zip(a, b, strict=False):
        if x != y:
            break
        at += 1
    a = a[at:]
    b = b[at:]
    if not edits or not (a or b):
        return a == b
    rest = edits - 1
    return (
        _within(a[1:], b, rest, replace=replace)
        or _within(a, b[1:], rest, replace=replace)
        or (replace and _within(a[1:], b[1:], rest, replace=replace))
        or (a[:2] == b[1::-1] and len(a) > 1 and _within(a[2:], b[2:], rest, replace=replace))
    )


def by_resemblance(node: Struct) -> Meant | None:
    """Matches the names that resemble a field with aliases."""
    return meaning(node.aliases) if node.aliases else None


def by_case(node: Struct) -> Meant | None:
    """Matches the preserved names that Go's encoding/json takes for a declared field, since it ignores case."""
    declared = {name.casefold(): name for name in node.fields}
    return (
        (lambda name: declared.get(name.casefold())) if node.preserve_unknown and declared else None
    )


def compile_finder(node: SchemaNode, matcher: Matcher, *, root: bool = False) -> Finder | None:
    """Compiles the finder of a node, or returns None if `matcher` applies to no struct below it."""
    match node:
        case Struct():
            return _find_in_struct(node, matcher, root=root)
        case ListOf():
            return _find_in_items(compile_finder(node.items, matcher))
        case MapOf():
            if compile_finder(node.values, matcher) is not None:
                raise ValueError("near misses inside maps are not supported")
            return None
        case _:
            return None


def _find_in_struct(node: Struct, matcher: Matcher, *, root: bool) -> Finder | None:
    known = frozenset(node.fields)
    meant = matcher(node)
    dot = "" if root else "."
    compiled = ((name, compile_finder(child, matcher)) for name, child in node.fields.items())
    children = tuple((name, f"{dot}{name}", child) for name, child in compiled if child is not None)
    if meant is None and not children:
        return None

    def find(value: Any, path: str, found: list[NearMiss]) -> None:
        if type(value) is not dict:
            return
        if meant is not None and not known.issuperset(value):
            for name in value.keys() - known:
                field = meant(name)
                if field is not None and len(found) < MAX_ERRORS:
                    found.append(NearMiss(f"{path}{dot}{name}", name, field, value))
        for name, step, child in children:
            if name in value:
                child(value[name], path + step, found)

    return find


def _find_in_items(child: Finder | None) -> Finder | None:
    if child is None:
        return None

    def find(value: Any, path: str, found: list[NearMiss]) -> None:
        if type(value) is list:
            for index, item in enumerate(value):
                child(item, f"{path}[{index}]", found)

    return find
