"""Table columns and cell functions that many kinds share."""

from collections.abc import Callable

from apis.meta.resource import Column
from apis.meta.storage.record import Header
from apis.meta.unstructured import at
from apis.meta.values import Object


def text_cell(*path: str) -> Callable[[Object, Header], object]:
    """Returns a function that fills a table cell.

    The function reads the string or integer at `path` in an object, if there is one.
    """

    def cell(obj: Object, _header: Header) -> object:
        found = at(obj, *path)
        return found if type(found) in (str, int) else None

    return cell


AGE = Column(
    "Age", text_cell("metadata", "creationTimestamp"), type="date", description="Time since the object was created."
)
