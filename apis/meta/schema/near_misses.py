"""Finds unknown fields that are probably misspellings of a declared field, such as `gpus` for `gpu`.

A struct that preserves unknown fields can't reject them. But if a declared field determines how much quota an
object uses, a misspelling must not go unnoticed. Such declared fields are listed in `Struct.aliases`, along
with other names that users might try. An unknown field is a *near miss* for a listed field if any of the
following is true:

* It is one of the field's aliases.
* It differs only in case, dashes, underscores or a plural s.
* It has one extra or missing letter, or two adjacent letters are swapped.
* One letter is different, and the listed name has at least LONG letters.
* It has two such typos (an extra, missing, swapped or different letter), but starts with the same letter.
  This only applies if the listed name has at least 2 * LONG letters.

Short names are compared more strictly, because many similar names have their own meaning (such as `tpu`).
"""

import re
from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache
from typing import Any, Final

from apis.meta.encoding import codec
from apis.meta.field_errors import MAX_ERRORS
from apis.meta.schema.structural import ListOf, MapOf, SchemaNode, Struct
from apis.meta.values import Object, valueclass

LONG: Final = 5
_LONGEST: Final = 64
"""Unknown fields with longer names than this aren't checked. This limits the time and cache memory that a
client can use up.
"""

Meant = Callable[[str], str | None]
"""A function that takes an unknown field name, and returns the declared field that was probably meant, or None."""

Matcher = Callable[[Struct], Meant | None]
"""A function that takes a struct and returns the function that recognizes its misspelled fields, or None if
it needs no check.
"""


@valueclass
class NearMiss:
    """An unknown field that is probably a misspelling of the declared field `meant`.

    `name` and `path` identify the unknown field, and `parent` is the object that contains it.
    """

    path: str
    name: str
    meant: str
    parent: Object

    def message(self) -> str:
        return f'unknown field "{self.path}" (it is ignored; did you mean "{self.meant}"?)'

    def identity(self) -> tuple[str, object, bytes]:
        """Returns a key for recognizing the same unknown field in another version of the object.

        The key doesn't depend on list indexes, so it stays the same when list items move.
        """
        place = re.sub(r"\[\d+\]", "", self.path)
        named = self.parent.get("name")
        return place, named if type(named) is str else None, codec.encode(self.parent[self.name])


Finder = Callable[[Any, str, list[NearMiss]], None]
"""A function that takes a value and its path, and appends the probably misspelled fields in it to a list."""


def meaning(aliases: Mapping[str, tuple[str, ...]]) -> Meant:
    """Builds a function that maps an unknown field name to the declared field that was probably meant.

    The closest match is chosen. If there is a tie, the field that was declared first wins.
    """
    declared = {_letters(name): name for name in aliases}
    known = {_letters(alias): name for name, others in aliases.items() for alias in others} | declared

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


def suggestion(name: str, declared: Iterable[str]) -> str:
    """Returns ` (did you mean "x"?)` if the unknown field `name` resembles a declared one, or an empty string."""
    field = meaning(dict.fromkeys(declared, ()))(name)
    return "" if field is None else f' (did you mean "{field}"?)'


def _letters(name: str) -> str:
    return name.lower().replace("-", "").replace("_", "")


def _within(a: str, b: str, edits: int, *, replace: bool) -> bool:
    """Returns whether `a` can be turned into `b` with at most `edits` edits.

    An edit adds a letter, removes one, or swaps two adjacent letters. If `replace` is set, it can also
    replace a letter.
    """
    if abs(len(a) - len(b)) > edits or len(set(a) - set(b)) > edits:
        return False
    at = 0
    for left, right in zip(a, b, strict=False):
        if left != right:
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
    """Returns a function that recognizes misspelled field names.

    The function covers the fields in `node.aliases`. If there are none, None is returned instead.
    """
    return meaning(node.aliases) if node.aliases else None


def by_case(node: Struct) -> Meant | None:
    """Returns a function that recognizes wrongly capitalized field names, such as `Spec` for `spec`.

    To the server, such a name is an unknown field. But Go's encoding/json ignores case, so Go clients would
    mistake it for the declared field. Returns None if the struct drops unknown fields, or declares no fields.
    """
    declared = {name.casefold(): name for name in node.fields}
    return (lambda name: declared.get(name.casefold())) if node.preserve_unknown and declared else None


def compile_finder(node: SchemaNode, matcher: Matcher, *, root: bool = False) -> Finder | None:
    """Builds the function that searches a node's values for misspelled fields.

    Returns None if `matcher` doesn't apply to any struct within the node.
    """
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
