"""Writes the Markdown that the generated pages have in common."""

import re
from collections.abc import Iterable
from typing import Final

_CODE: Final = re.compile(r"(`[^`]+`)")
_FLAG_OR_CODE: Final = re.compile(r"`[^`]+`|(?<![\w-])(--[a-z][\w-]*)")
_PAGE: Final = re.compile(r"(?<![\w/])docs/[\w/-]+\.md")


def prose(text: str) -> str:
    """Converts a text for the terminal to Markdown. Flags become code, and the path of a page becomes a link."""
    text = _FLAG_OR_CODE.sub(lambda found: f"`{found[1]}`" if found[1] else found[0], " ".join(text.split()))
    parts = _CODE.split(text)
    # Sphinx fills in the title of the linked page.
    parts[::2] = [_PAGE.sub(r"[](/\g<0>)", re.sub(r"[\\*<\[\]]", r"\\\g<0>", part)) for part in parts[::2]]
    return "".join(parts)


def entry(term: str, *paragraphs: str) -> str:
    """Returns an item of a definition list, without its empty paragraphs."""
    return f"{term}\n: " + "\n\n  ".join(filter(None, paragraphs))


def section(title: str, blocks: Iterable[str]) -> list[str]:
    """Returns a heading followed by its blocks, or nothing if there are no blocks."""
    content = list(blocks)
    return [f"## {title}", *content] if content else []


def code_list(values: Iterable[object]) -> str:
    return ", ".join(f"`{value}`" for value in values)
