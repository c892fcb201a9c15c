"""Static types for the fields that a UsageReport and a Bill both have."""

from typing import TypedDict

from apis.garden.v1beta1.wire.common import RawObject

# The class syntax cannot declare a field whose name is a Python keyword.
_Keywords = TypedDict("_Keywords", {"continue": str}, total=False)


class RawReport(RawObject, _Keywords, total=False):
    observedTime: str
    groupBy: str
    currency: str
    units: dict[str, str]
    billingLabels: list[str]
    warnings: list[str]
