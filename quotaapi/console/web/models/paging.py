"""Filters a list by a search, and splits it into pages."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from quotaapi.console.web.models.form_fields import integer

PAGE_SIZE: Final = 24
LONG_PAGE: Final = 50
"""The page size for a table that is the only one in its view. It's large enough for all days of a month."""
_MAX_WORDS: Final = 8
"""The maximum number of words in a search. Further words are ignored, because each one costs a pass over all rows."""


@dataclass(frozen=True, slots=True)
class Excerpt[T]:
    """One page of a list.

    `key` identifies the list in the URL. For example, if it is `quotas`, the query parameter `quotas`
    contains the search and `quotas-page` the page number. `total` is the number of rows that match the
    search. `empty` is true if the list has no rows at all, regardless of the search.

    `count` is the number in the list's heading. It differs from `total` if not every row stands for one item.
    """

    key: str
    rows: Sequence[T]
    total: int
    page: int
    pages: int
    empty: bool
    count: int


def excerpt[T](
    rows: Sequence[T], query: Mapping[str, str], key: str, text: Callable[[T], str], size: int = PAGE_SIZE
) -> Excerpt[T]:
    """Filters the rows by the search in `query`, and returns the requested page.

    A row matches if its `text` contains all the words of the search.
    """
    empty = not rows
    rows = matching(rows, query.get(key, ""), text)
    pages = max(1, -(-len(rows) // size))
    asked = integer(query.get(f"{key}-page", ""))
    page = max(1, min(pages, asked)) if isinstance(asked, int) else 1
    shown = rows[(page - 1) * size : page * size]
    return Excerpt(key, shown, len(rows), page, pages, empty, count=len(rows))


def matching[T](rows: Sequence[T], search: str, text: Callable[[T], str]) -> Sequence[T]:
    """Returns the rows whose `text` contains all the words of the search, ignoring case."""
    if not (words := search.casefold().split()[:_MAX_WORDS]):
        return rows
    return [row for row in rows if all(map(text(row).casefold().__contains__, words))]
