"""The cells and columns that the tables of many kinds have."""

from collections.abc import Callable

from apis.meta.resource import Column
from apis.meta.storage.record import Header
from apis.meta.unstructured import at
from apis.meta.values import Object


def text_cell(*path: str) -> Callable[[Object, Header], object]:
    """Returns a cell that shows the text or number at `path`, if there is one."""

    def cell(obj: Object, _header: Header) -> object:
        found = at(obj, *path)
        return found if type(found) in (str, int) else None

    return cell


AGE = Column(
    "Age",
    text_cell("metadata", "creationTimestamp"),
    type="date",
    description="Time since the object was created.",
)
