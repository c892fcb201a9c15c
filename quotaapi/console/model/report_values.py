"""The fields that bills and usage reports have in common, as typed values."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from typing import TypedDict

from apis.garden.v1beta1.common.amounts import PlainUnit
from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.reports.parameters import Unit
from apis.garden.v1beta1.wire.common import RawAmounts
from apis.garden.v1beta1.wire.reports import RawReport
from apis.meta.types.quantity import nanos_of
from apis.meta.types.times import parse_rfc3339
from apis.meta.types.units import Nanos
from apis.meta.values import Object

Amounts = Mapping[str, Nanos]


@dataclass(frozen=True, slots=True, kw_only=True)
class Report:
    """A report, as the server computed it at the time `as_of`.

    * `quota` (as `namespace/name`) and `namespace` are set if the report covers only that quota or namespace.
    * `units` contains the unit of each metric in the report. The cost comes first.
    * `next_page` is the continue token, if a bill is being read page by page and has more.
    """

    as_of: datetime
    currency: str
    group_by: str
    billing_labels: Sequence[str]
    units: Mapping[str, PlainUnit]
    warnings: Sequence[str]
    next_page: str = ""
    quota: str = ""
    namespace: str = ""

    @property
    def today(self) -> date:
        """The server's date, in UTC."""
        return self.as_of.date()

    @property
    def quota_ref(self) -> QuotaRef | None:
        """The namespace and the name of `quota`, if that is set."""
        return QuotaRef.parse(self.quota) if self.quota else None

    @property
    def subject(self) -> str:
        """The name of the quota or namespace that the report covers, or "" for the whole cluster.

        If the report is limited to both a quota and a namespace, this is the quota.
        """
        return self.quota or self.namespace

    @property
    def coverage(self) -> str:
        """What the report covers, in words, such as "the namespace blue"."""
        return scope_words(self.quota, self.namespace)

    @property
    def group_noun(self) -> str:
        """What the rows are grouped by, such as `namespace`, `quota` or the key of a label."""
        return self.group_by.rpartition(":")[2]


class Heading(TypedDict):
    as_of: datetime
    currency: str
    group_by: str
    billing_labels: Sequence[str]
    units: Mapping[str, PlainUnit]
    warnings: Sequence[str]


def joined_pages(pages: Sequence[Object]) -> Object:
    """Returns one report with the rows, units and warnings of all pages, and the totals of the last."""
    return pages[-1] | {
        "rows": [row for page in pages for row in page.get("rows", ())],
        "units": {metric: unit for page in pages for metric, unit in page.get("units", {}).items()},
        "warnings": list(dict.fromkeys(warning for page in pages for warning in page.get("warnings", ()))),
    }


def parse_heading(body: RawReport) -> Heading:
    """Returns the arguments of `Report` that come from the server's response."""
    currency = body.get("currency", "")
    units = body.get("units", {})
    return Heading(
        as_of=parse_rfc3339(body["observedTime"]),
        currency=currency,
        group_by=body["groupBy"],
        billing_labels=body.get("billingLabels", ()),
        units={
            metric: PlainUnit.of(metric, in_bytes=units[metric] == Unit.BYTES, currency=currency)
            for metric in sorted(units, key=lambda metric: (metric != COST, metric))
        },
        warnings=body.get("warnings", ()),
    )


def parse_amounts(amounts: RawAmounts) -> dict[str, Nanos]:
    """Converts the decimal numbers in a report to nanos."""
    return {metric: nanos_of(text) for metric, text in amounts.items()}


def scope_words(quota: str, namespace: str) -> str:
    """Describes what a report covers, for use in a sentence. Either argument can be empty."""
    if namespace:
        return f"the namespace {namespace}" + (f" under {quota}" if quota else "")
    return f"the namespaces of {quota}" if quota else "all namespaces"


def partial_note(asked: str, covered: Collection[str]) -> str:
    """Returns a sentence that says what a partial answer covers, or "" if it is complete.

    The arguments are results of `scope_words`: one for the question, and one for each report that was read.
    """
    if not covered or asked in covered:
        return ""
    return f"Because of your permissions, this covers only {some_names(covered)}."
