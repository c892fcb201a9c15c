"""Fills in declared defaults, and converts numbers to the types in which they are stored.

Defaulting accepts any JSON. It skips values of the wrong type, and leaves them for validation to report.
"""

from collections.abc import Callable
from copy import deepcopy
from typing import Any

from apis.meta.schema.structural import ABSENT, Integer, ListOf, MapOf, QuantityText, SchemaNode, Struct
from apis.meta.types import quantity

Defaulter = Callable[[Any], Any]
"""A function that applies defaults to a value and returns the result. Objects and lists are modified in place."""

LARGEST_EXACT_FLOAT = 2**53
"""Floats can represent every integer up to this value exactly, so a value such as `3.0` can safely be stored as 3."""


def _compile_defaulter(node: SchemaNode) -> Defaulter | None:
    """Builds the function that applies defaults to a node's values.

    Returns None if nothing within the node has a default or needs converting.
    """
    match node:
        case Struct():
            return default_struct(node)
        case ListOf():
            return _default_items(node.items)
        case MapOf():
            return _default_values(node.values)
        case QuantityText(keeps_numbers=False):
            return quote_quantity
        case Integer():
            return coerce_integer
        case _:
            return None


def default_struct(node: Struct) -> Defaulter:
    declared = frozenset(node.fields)
    compiled = ((name, _compile_defaulter(child), child.default) for name, child in node.fields.items())
    steps = tuple(step for step in compiled if step[1] is not None or step[2] is not ABSENT)

    def apply(value: Any) -> Any:
        if type(value) is not dict:
            return value
        if None in value.values():
            for name in [key for key, item in value.items() if item is None and key in declared]:
                del value[name]
        for name, convert, default in steps:
            if name in value:
                current = value[name]
            elif default is ABSENT:
                continue
            else:
                is_mutable = type(default) in (dict, list)
                current = deepcopy(default) if is_mutable else default
                value[name] = current
            if convert is not None:
                kept = convert(current)
                if kept is not current:
                    value[name] = kept
        return value

    return apply


def _default_items(items: SchemaNode) -> Defaulter | None:
    convert = _compile_defaulter(items)
    if convert is None:
        return None

    def apply(value: Any) -> Any:
        if type(value) is list:
            for index, item in enumerate(value):
                kept = convert(item)
                if kept is not item:
                    value[index] = kept
        return value

    return apply


def _default_values(values: SchemaNode) -> Defaulter | None:
    convert = _compile_defaulter(values)
    if convert is None:
        return None

    def apply(value: Any) -> Any:
        if type(value) is dict:
            for key, item in value.items():  # replacing values while iterating is safe
                kept = convert(item)
                if kept is not item:
                    value[key] = kept
        return value

    return apply


def quote_quantity(value: Any) -> Any:
    """Converts a JSON number to a string. Any other value is returned unchanged."""
    return quantity.coerce(value) or value


def coerce_integer(value: Any) -> Any:
    """Converts a whole-number float such as `3.0` to an integer. Any other value is returned unchanged."""
    if type(value) is float and value.is_integer() and abs(value) <= LARGEST_EXACT_FLOAT:
        return int(value)
    return value
