"""Sets of field paths, in the FieldsV1 format that `managedFields` uses.

    {"f:spec": {".": {}, "f:metrics": {"f:cpu": {}}}}  =  .spec, .spec.metrics.cpu

A set is a tree of path elements. It is kept in the same JSON form in which it is stored, so it needs no
conversion. There are four kinds of path element:

    f:<name>   a field                      k:<json object>  a list item, identified by its keys
    v:<json>   a value in a set             i:<index>        a list item, identified by its index

A path is a member of the set if its node is empty or contains ".". In the example, `.spec` is a member, but
`.spec.metrics` is not. The nodes {} and {".": {}} are equivalent, and only the first form is written.

Sets are immutable, and the functions here may return sets that share nodes with their arguments. Each level
is sorted as in kube-apiserver: "." comes first, followed by fields, keys, values and indexes.
"""

import re
from collections.abc import Iterable, Iterator
from typing import Any, Final

from apis.meta.encoding import codec
from apis.meta.encoding.common import MAX_PATH
from apis.meta.field_errors import go_quote

FieldSet = dict[str, Any]

LEAF: Final[FieldSet] = {}
"""The node for a path that is in the set and has no children. It is shared, so it must not be modified."""

_SELF: Final = "."
_UNUSUAL: Final = re.compile(r"[ !\\]|:[-0-9tfn]")
_MEMBER: Final[FieldSet] = {_SELF: LEAF}
"""An equivalent of LEAF that spells out the ".". Set operations use it to combine a leaf with a node that has
children.
"""


def is_member(node: FieldSet) -> bool:
    return not node or _SELF in node


def as_member(node: FieldSet | None) -> FieldSet:
    """Returns `node` marked as a member of the set. Its children are kept, and None is treated as an empty node."""
    if not node:
        return LEAF
    return node if _SELF in node else {_SELF: LEAF, **node}


def value_element(value: Any) -> str:
    """Returns the `v:` path element for a scalar in a list of type set."""
    return f"v:{codec.encode(value).decode()}"


def key_element(keys: dict[str, Any]) -> str:
    """Returns the `k:` path element for an item in a list of type map. `keys` must be sorted."""
    return f"k:{codec.encode(keys).decode()}"


def union(one: FieldSet, other: FieldSet) -> FieldSet:
    if not one or not other:
        return one or other
    result = None
    added = False
    for key, theirs in other.items():
        mine = one.get(key)
        if mine is None:
            joint = theirs
            added = True
        elif mine is theirs or (not mine and not theirs):
            continue
        else:
            joint = union(mine or _MEMBER, theirs or _MEMBER)
            if joint is mine:
                continue
        if result is None:
            result = dict(one)
        result[key] = joint
    if result is None:
        return one
    return _in_order(result) if added else result


def union_all(sets: list[FieldSet]) -> FieldSet:
    """Returns the union of many sets, sorting each level once. Repeated calls of `union` would take quadratic time."""
    if len(sets) == 1:
        return sets[0]
    children: dict[str, list[FieldSet]] = {}
    for fields in sets:
        for key, child in fields.items():
            children.setdefault(key, []).append(child)
    result: FieldSet = {}
    for key in sorted_elements(children):
        nodes = children[key]
        result[key] = union_all([node or _MEMBER for node in nodes]) if any(nodes) else LEAF
    return result


def difference(one: FieldSet, other: FieldSet) -> FieldSet:
    """Returns the paths in `one` that aren't in `other`. Removing a path doesn't remove its children."""
    result = None
    for key in one if len(one) <= len(other) else other:
        mine = one.get(key)
        theirs = other.get(key)
        if mine is None or theirs is None:
            continue
        if not mine and not theirs:
            left = LEAF
        else:
            long = mine or _MEMBER
            left = difference(long, theirs or _MEMBER)
            if left is long:
                continue
        if result is None:
            result = dict(one)
        if left:
            result[key] = _collapsed(left)
        else:
            del result[key]
    return one if result is None else result


def intersection(one: FieldSet, other: FieldSet) -> FieldSet:
    result: FieldSet = {}
    for key, mine in one.items():
        theirs = other.get(key)
        if theirs is None:
            continue
        if not mine and not theirs:
            result[key] = LEAF
        elif common := intersection(mine or _MEMBER, theirs or _MEMBER):
            result[key] = _collapsed(common)
    return result


def _collapsed(node: FieldSet) -> FieldSet:
    return LEAF if len(node) == 1 and _SELF in node else node


def ordered(fields: FieldSet) -> FieldSet:
    """Returns a copy of a field set in which every level is sorted."""
    return _in_order({key: ordered(child) if child else LEAF for key, child in fields.items()})


def _in_order(level: FieldSet) -> FieldSet:
    return {key: level[key] for key in sorted_elements(level)}


def sorted_elements(elements: Iterable[str]) -> list[str]:
    """Sorts the path elements at one level of a field set, in the same order as kube-apiserver.

    Some elements contain JSON, and kube-apiserver sorts those by their decoded value. For example, `v:9`
    comes before `v:10`. Alphabetical order gives the same result unless the JSON contains numbers, or
    characters that sort before a quotation mark. So the elements are only decoded in those cases.
    """
    keys = sorted(elements)
    if len(keys) > 1 and keys[-2][0] in "ikv":
        coded = [key for key in keys if key[0] in "ikv"]
        if _UNUSUAL.search("".join(coded)) or not all(key.endswith(('"', '"}')) for key in coded):
            keys.sort(key=_rank)
    return keys


def _rank(element: str) -> tuple[Any, ...]:
    kind = element[:2]
    rest = element[2:]
    match kind:
        case "f:":
            return (1, rest)
        case "k:":
            keys = codec.decode_json(rest.encode()).value
            return (2, *((name, *_value_rank(keys[name])) for name in sorted(keys)))
        case "v:":
            return (3, *_value_rank(codec.decode_json(rest.encode()).value))
        case "i:":
            return (4, int(rest))
        case _:
            return (0,)


def _value_rank(value: Any) -> tuple[Any, ...]:
    """Returns a sort key that orders numbers first, followed by strings, booleans and null."""
    match value:
        case bool():
            return (2, value)
        case int() | float():
            return (0, value)
        case str():
            return (1, value)
        case None:
            return (3,)
        case _:
            return (4, codec.encode_sorted(value))


def parse(value: Any) -> FieldSet:
    """Parses a client's fieldsV1 into canonical form. Raises ValueError."""
    if not isinstance(value, dict):
        raise ValueError("fieldsV1 must be an object")  # noqa: TRY004 - a client's error
    fields: FieldSet = {}
    for element, child in value.items():
        node = parse(child)
        if element == _SELF:
            fields[_SELF] = LEAF
        else:
            fields[_canonical(element)] = node  # as with duplicate fields, the last one wins
    return _in_order({key: _collapsed(child) for key, child in fields.items()})


def _canonical(element: str) -> str:
    kind = element[:2]
    rest = element[2:]
    if kind == "f:":
        return element
    if kind == "i:":
        return f"i:{int(rest)}"
    if kind not in ("k:", "v:"):
        raise ValueError(f"unknown path element {element[:64]}")
    value = codec.decode_json(rest.encode()).value
    if kind == "v:":
        return value_element(value)
    if not isinstance(value, dict):
        raise ValueError("keys must be an object")  # noqa: TRY004 - a client's error
    return key_element({name: value[name] for name in sorted(value)})


def paths(fields: FieldSet) -> Iterator[str]:
    """Yields every path in the set as text, such as `.spec.workers[name="a"].min`, with parents before children."""
    yield from _paths(fields, "")


def _paths(level: FieldSet, path: str) -> Iterator[str]:
    for element, child in level.items():
        if element != _SELF and is_member(child):
            yield path + element_text(element)
    for element, child in level.items():
        if child:
            yield from _paths(child, (path + element_text(element))[:MAX_PATH])


def element_text(element: str) -> str:
    """Formats a path element as readable text, such as `.name`, `[name="a"]` or `[="a"]`."""
    kind = element[:2]
    rest = element[2:]
    if kind == "f:":
        return f".{rest}"
    if kind == "i:":
        return f"[{rest}]"
    value = codec.decode_json(rest.encode()).value
    if kind == "v:":
        return f"[={_value_text(value)}]"
    return f"[{','.join(f'{name}={_value_text(value[name])}' for name in sorted(value))}]"


def _value_text(value: Any) -> str:
    if isinstance(value, str):
        return go_quote(value)
    return codec.encode(value).decode()
