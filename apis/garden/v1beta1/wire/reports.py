"""Static types for the fields that a UsageReport and a Bill both have."""

from apis.garden.v1beta1.wire.common import RawObject


class RawReport(RawObject, total=False):
    observedTime: str
    groupBy: str
    currency: str
    units: dict[str, str]
    billingLabels: list[str]
    warnings: list[str]
