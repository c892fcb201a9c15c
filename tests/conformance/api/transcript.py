"""Makes the transcripts of two servers comparable, and compares them."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from apis.meta.fieldmanager.managed_fields import in_order
from apis.meta.values import Object

_ABSENT = "<absent>"
_TIMES = ("creationTimestamp", "deletionTimestamp", "time")
_VOLATILE_TEXTS = (
    (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "<uuid>"),
    (r"(?i)\b(gen-x*)[a-z0-9]{5}\b", r"\1<rand>"),
    (r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ", "<time>"),
    (r"(?<=in record \()\d+", "<rv>"),
    (r"(?<=too old resource version: )\d+ \(\d+", "<rv>"),
    (r"(?<=Too large resource version: )\d+, current: \d+", "<rv>"),
)


def normalized(transcript: list[Object], namespace: str) -> list[Object]:
    """Replaces volatile values by symbols that keep their identity and order."""
    symbols = _Symbols(namespace, sorted(set(_object_versions(transcript))))
    return [symbols.replace(exchange) for exchange in transcript]


def _object_versions(value: object) -> Iterator[int]:
    """Yields the versions of objects. That of a list, table or bookmark only has to be new enough."""
    if isinstance(value, dict):
        if value.get("uid") and str(value.get("resourceVersion")).isdigit():
            yield int(value["resourceVersion"])
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            yield from _object_versions(item)


class _Symbols:
    def __init__(self, namespace: str, versions: list[int]) -> None:
        self._namespace = namespace
        self._versions = {str(version): rank for rank, version in enumerate(versions, 1)}
        self._uids: dict[str, int] = {}

    def replace(self, value: Any, key: str = "", *, in_object: bool = False) -> Any:
        if isinstance(value, dict):
            has_uid = bool(value.get("uid"))
            return {name: self.replace(item, name, in_object=has_uid) for name, item in value.items()}
        if isinstance(value, list):
            items = [self.replace(item, key) for item in value]
            # Servers sort by time in seconds, so their order depends on when a second ends.
            return in_order(items) if key == "managedFields" else items
        return self._text(value, key, in_object=in_object) if isinstance(value, str) else value

    def _text(self, text: str, key: str, *, in_object: bool) -> str:
        if key == "resourceVersion" and text not in ("", "0"):
            return f"<rv{self._versions.get(text, '')}>" if in_object else "<rv>"
        if key == "uid":
            return f"<uid{self._uids.setdefault(text, len(self._uids) + 1)}>"
        if key in _TIMES:
            return "<time>"
        if key == "continue" and text:
            return "<continue>"
        text = text.replace(self._namespace, "<ns>")
        for pattern, symbol in _VOLATILE_TEXTS:
            text = re.sub(pattern, symbol, text)
        return text


@dataclass(frozen=True, slots=True)
class Difference:
    path: str
    expected: object
    actual: object

    @property
    def is_wording(self) -> bool:
        return self.path.endswith((".message", ".warning"))


def differences(expected: object, actual: object, path: str = "") -> Iterator[Difference]:
    """Yields the innermost values that differ."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        for key in sorted(expected.keys() | actual.keys()):
            yield from differences(expected.get(key, _ABSENT), actual.get(key, _ABSENT), f"{path}.{key}")
    elif isinstance(expected, list) and isinstance(actual, list):
        if len(expected) != len(actual):
            yield Difference(f"{path}.length", len(expected), len(actual))
        for index, (one, other) in enumerate(zip(expected, actual, strict=False)):
            yield from differences(one, other, f"{path}[{index}]")
    elif expected != actual:
        yield Difference(path, expected, actual)
