"""Implements JSON patch (RFC 6902).

It behaves like evanphx/json-patch v4, the library that kube-apiserver uses.

Clients rely on that library's deviations from the RFC:

* A missing field is treated as null. `test` against null succeeds, `copy` creates a null, and `replace` adds
  the field. `remove` and `move` fail.
* If an operation has no `value`, its value is null.
* An index may have a sign, and a negative index counts from the end. `-` is only valid for `add`.
* A `~` that isn't followed by 0 or 1 is an ordinary character.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from apis.meta.encoding import codec

MAX_COPIED_BYTES: Final = 3 * 1024 * 1024
"""The maximum number of bytes that all `copy` operations in a patch may add.

It is limited because each copy can double the size of the object.
"""

_SHOWN: Final = 100
"""The maximum number of characters of a path or value that an error message shows."""

Operation = Mapping[str, Any]


class OperationError(Exception):
    """A JSON patch operation failed. The message says which one, and why."""


class _FailedError(Exception):
    """An internal error that explains why an operation failed. `apply` converts it to an OperationError."""


def apply(document: Any, operations: list[Operation], max_copied_bytes: int = MAX_COPIED_BYTES) -> Any:
    """Applies a JSON patch and returns the result. Raises OperationError if an operation fails.

    Pass copies, because `document` and `operations` are both modified, and parts of them end up in the
    result. In each operation, `op`, `path` and `from` must be strings if they are present.
    """
    application = _Application(document, max_copied_bytes)
    for index, operation in enumerate(operations):
        try:
            application.execute(operation)
        except _FailedError as why:
            raise OperationError(_message(index, operation, str(why))) from None
        except TypeError, RecursionError:  # from encoding or comparing a deeply nested value
            why_deep = "the value is nested too deeply"
            raise OperationError(_message(index, operation, why_deep)) from None
    return application.document


def _message(index: int, operation: Operation, why: str) -> str:
    what = operation.get("op") or "no op"
    path = operation.get("path")
    where = "" if path is None else f" {_shown(path)}"
    return f"JSON patch: operation [{index}], {_cut(what)}{where}, failed: {why}"


def _cut(text: str) -> str:
    return text if len(text) <= _SHOWN else f"{text[:_SHOWN]}..."


def _shown(value: Any) -> str:
    return _cut(codec.encode(value).decode())


class _Application:
    """Applies the operations of one JSON patch to one document, and tracks how much data they copy."""

    def __init__(self, document: Any, max_copied_bytes: int) -> None:
        self.document = document
        self._copied = 0
        self._max_copied_bytes = max_copied_bytes

    def execute(self, operation: Operation) -> None:
        op = operation.get("op") or ""
        execute = _OPERATIONS.get(op)
        if execute is None:
            known = ", ".join(_OPERATIONS)
            raise _FailedError(f"unknown operation; the known ones are {known}")
        execute(self, operation)

    def add(self, operation: Operation) -> None:
        self._put(_pointer(operation, "path"), operation.get("value"))

    def remove(self, operation: Operation) -> None:
        parent, key = self._parent(_pointer(operation, "path"))
        _take(parent, key)

    def replace(self, operation: Operation) -> None:
        path = _pointer(operation, "path")
        value = operation.get("value")
        if not path:
            if not isinstance(value, dict | list):
                raise _FailedError("the whole object can only be replaced by an object or an array")
            self.document = value
            return
        parent, key = self._parent(path)
        if isinstance(parent, dict):
            parent[key] = value
        else:
            parent[_index(parent, key)] = value

    def move(self, operation: Operation) -> None:
        parent, key = self._parent(_pointer(operation, "from"))
        self._put(_pointer(operation, "path"), _take(parent, key))

    def copy(self, operation: Operation) -> None:
        value = self._get(_pointer(operation, "from"))
        encoded = codec.encode(value)
        self._copied += len(encoded)
        if self._copied > self._max_copied_bytes:
            raise _FailedError(f"the patch copies more than {self._max_copied_bytes} bytes")
        self._put(_pointer(operation, "path"), codec.decode_json(encoded).value)

    def test(self, operation: Operation) -> None:
        """Executes a `test` operation, which fails unless the value at the path equals the given one.

        Python's `==` isn't strict enough, because it treats `true` as equal to 1, so the values are also
        compared as JSON. `==` runs first because it stops at the first difference, which keeps a failing test
        fast even for a large object.
        """
        path = _pointer(operation, "path")
        wanted = operation.get("value")
        found = self._get(path) if path else self.document
        if found != wanted or codec.encode_sorted(found) != codec.encode_sorted(wanted):
            raise _FailedError(f"the value is {_told(found)}, not {_told(wanted)}")

    def _put(self, path: list[str], value: Any) -> None:
        parent, key = self._parent(path)
        if isinstance(parent, dict):
            parent[key] = value
        elif key == "-":
            parent.append(value)
        else:
            parent.insert(_index(parent, key, extra=1), value)

    def _get(self, path: list[str]) -> Any:
        parent, key = self._parent(path)
        return parent.get(key) if isinstance(parent, dict) else parent[_index(parent, key)]

    def _parent(self, path: list[str]) -> tuple[Any, str]:
        """Returns the object or array that contains the target of `path`, and the target's key or index in it."""
        if not path:
            raise _FailedError("the path refers to the whole object")
        place = self.document
        for at, part in enumerate(path):
            if not isinstance(place, dict | list):
                lacks = "does not exist" if place is None else "is neither an object nor an array"
                raise _FailedError(f"{_text(path[:at])} {lacks}")
            if at == len(path) - 1:
                break
            place = place.get(part) if isinstance(place, dict) else place[_index(place, part)]
        return place, path[-1]


_OPERATIONS: Final[Mapping[str, Callable[[_Application, Operation], None]]] = {
    "add": _Application.add,
    "remove": _Application.remove,
    "replace": _Application.replace,
    "move": _Application.move,
    "copy": _Application.copy,
    "test": _Application.test,
}


def _pointer(operation: Operation, name: str) -> list[str]:
    """Splits a JSON pointer into segments. An empty result means the whole document.

    `name` says which field of the operation contains the pointer.
    """
    text = operation.get(name)
    if text is None:
        raise _FailedError(f"it has no {name}")
    if text and text[0] != "/":
        raise _FailedError(f"{name} {_shown(text)} does not begin with a slash")
    return [part.replace("~1", "/").replace("~0", "~") for part in text.split("/")[1:]]


def _text(path: list[str]) -> str:
    return _shown("".join(f"/{part.replace('~', '~0').replace('/', '~1')}" for part in path))


def _told(value: Any) -> str:
    return "absent or null" if value is None else _shown(value)


def _take(parent: Any, key: str) -> Any:
    if isinstance(parent, list):
        return parent.pop(_index(parent, key))
    if key not in parent:
        raise _FailedError(f"there is no {_shown(key)}")
    return parent.pop(key)


def _index(array: list[Any], text: str, *, extra: int = 0) -> int:
    """Parses an array index from a JSON pointer. A negative index counts from the end.

    With `extra=1`, the position after the last item is also valid, as it is when inserting.
    """
    digits = text[1:] if text[:1] in ("+", "-") else text
    if not (digits.isascii() and digits.isdigit()):
        raise _FailedError(f"{_shown(text)} is not an array index")
    size = len(array) + extra
    # Longer numbers are out of range, and Python refuses to convert more than 4300 digits.
    index = int(text) if len(digits) < _SHOWN else size
    if not -size <= index < size:
        raise _FailedError(f"index {_cut(text)} is out of range for an array of {len(array)} items")
    return index + size if index < 0 else index
