"""Caches a function of a text that clients choose. `lru_cache` would keep thousands of texts of megabytes each."""

from collections.abc import Callable
from typing import Final, TypeVar

T = TypeVar("T")

MAX_TEXTS: Final = 2048
_MAX_LENGTH: Final = 128


class _Results(dict[str, T]):
    def __init__(self, function: Callable[[str], T]) -> None:
        self._function = function

    def __missing__(self, text: str) -> T:
        result = self._function(text)
        if len(text) <= _MAX_LENGTH:
            if len(self) >= MAX_TEXTS:
                self.clear()
            self[text] = result
        return result


def text_cache(function: Callable[[str], T]) -> Callable[[str], T]:
    return _Results(function).__getitem__
