"""Typed representations of the bill that the server returns. The module `bills` fetches it.

Usage is given in nanos (billionths) of a metric's unit. Spending is given in nanos multiplied by hours, and
is negative for a credit. All sums are computed by the server, so that the plugin and the web UI can't
disagree with it or with each other.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Final, cast

from apis.garden.v1beta1.amounts import PlainUnit
from apis.garden.v1beta1.bill import LABEL_PREFIX, Unit
from apis.garden.v1beta1.metric_names import COST
from apis.garden.v1beta1.wire.bill import RawBill, RawBillRow, RawInUseRow, RawRowCorrection
from apis.garden.v1beta1.wire.common import RawAmounts
from apis.meta.types.quantity import nanos_of
from apis.meta.types.times import parse_rfc3339
from apis.meta.values import Object
from quotaapi.console.outlook_values import Outlook, Team, parse_outlook, parse_teams
from quotaapi.console.periods import DayRange

Amounts = Mapping[str, int]

_CORRECTION_TITLES: Final = ("correction", "corrected day", "reason", "created by")


@dataclass(frozen=True, slots=True)
class Correction:
    """The details of a Correction (a manual adjustment of the bill) that appears as a row of the bill."""

    name: str
    namespace: str
    day: date
    reason: str
    created_by: str


@dataclass(frozen=True, slots=True)
class BillRow:
    """One row of the bill: either the spending of a group, or a correction to that spending.

    * `name` identifies the group. It is a namespace, a quota's `namespace/name`, or a label value. The
      namespaces that lack the label form the group "".
    * `rounded_cost` is the cost, rounded to whole cents so that the rows still add up to the total.
    * `net` is the group's spending after its corrections.
    * `day` is only set if the bill is broken down by day.
    * `labels` is only set if the bill is grouped by namespace.
    """

    name: str
    spent: Amounts
    rounded_cost: int
    net: Amounts
    labels: Mapping[str, str]
    day: date | None = None
    correction: Correction | None = None

    def shown(self, metric: str) -> int:
        """Returns the amount to show for a metric: the rounded cost, or the exact amount of any other metric."""
        return self.rounded_cost if metric == COST else self.spent.get(metric, 0)


@dataclass(frozen=True, slots=True)
class InUse:
    """The current usage of one group in the bill. `quotas` and the billing `labels` are only set if the group
    is a namespace.
    """

    name: str
    charged: Amounts
    running: Amounts
    pending: Amounts
    quotas: Sequence[str] = ()
    labels: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Bill:
    """The spending during `period`, as the server computed it at the time `as_of`.

    * `quota` (as `namespace/name`) and `namespace` are set if the bill covers only that quota or namespace.
    * `units` contains the unit of each metric that has any spending. The cost comes first.
    * `restricted` contains the metrics that have a limit or a budget.
    * `total`, `days` and `in_use_total` are absent if the bill is grouped by quota. Quotas can overlap, so a
      sum could count the same spending twice.
    * `in_use` is each group's current usage. It is empty unless the period includes today.
    * `next_page` is the continue token if a daily bill has more pages.
    * `teams` contains each team's namespaces and limits. It is empty unless the bill is grouped by team.
    * `outlook` is the cost forecast for the current month. It is None unless it was requested.
    * `body` is the Bill object exactly as the API returned it.
    """

    period: DayRange
    as_of: datetime
    currency: str
    group_by: str
    billing_labels: Sequence[str]
    units: Mapping[str, PlainUnit]
    restricted: frozenset[str]
    warnings: Sequence[str]
    rows: Sequence[BillRow]
    total: BillRow | None
    days: Mapping[date, Amounts]
    in_use: Sequence[InUse]
    in_use_total: InUse | None
    body: RawBill
    quota: str = ""
    namespace: str = ""
    next_page: str = ""
    teams: Mapping[str, Team] = field(default_factory=dict)
    outlook: Outlook | None = None

    @property
    def today(self) -> date:
        """The server's date, in UTC."""
        return self.as_of.date()

    @property
    def subject(self) -> str:
        """The name of the quota or namespace that the bill covers, or "" for the cluster-wide bill.

        If the bill is limited to both a quota and a namespace, this is the quota.
        """
        return self.quota or self.namespace

    @property
    def group_noun(self) -> str:
        """The name of the field that the rows are grouped by: `namespace`, `quota`, or a label key."""
        return self.group_by.removeprefix(LABEL_PREFIX)

    def exported(self) -> list[list[str]]:
        """Returns the bill as spreadsheet rows, starting with a header. Each metric has a column of plain
        numbers.

        There is no row for the total, so that a column can be summed. The plugin and the web UI export the
        same file.
        """
        units = self.units.items()
        titles = [f"{metric} {unit.name_over_time}".strip() for metric, unit in units]
        lines = [["from", "to", self.group_by, *titles, *_CORRECTION_TITLES]]
        # One team can use thousands of metric names, so the cells that are zero are formatted only once.
        zeros = {metric: _amount_cell(0, unit) for metric, unit in units}
        for row in self.rows:
            period = DayRange(row.day, row.day) if row.day else self.period
            amounts = zeros | {
                metric: _amount_cell(row.shown(metric), self.units[metric])
                for metric in row.spent
                if metric in zeros
            }
            days = period.parameters.values()
            lines.append([*days, row.name, *amounts.values(), *_correction_cells(row.correction)])
        return lines


def _amount_cell(nanos: int, unit: PlainUnit) -> str:
    return format(unit.number(nanos), ".2f" if unit.is_money else "f")


def _correction_cells(correction: Correction | None) -> list[str]:
    if correction is None:
        return [""] * len(_CORRECTION_TITLES)
    return [correction.name, correction.day.isoformat(), correction.reason, correction.created_by]


def parse_bill(obj: Object, *, quota: str = "", namespace: str = "", next_page: str = "") -> Bill:
    """Converts a Bill object from the API to typed values. The keyword arguments describe how it was requested."""
    body = cast("RawBill", obj)
    currency = body.get("currency", "")
    in_use = body.get("inUse", {})
    units = {
        metric: PlainUnit.of(metric, in_bytes=unit == Unit.BYTES, currency=currency)
        for metric, unit in sorted(body.get("units", {}).items(), key=_cost_first)
    }
    # A total has some of the fields of a row, all of which are optional, so it can be read as a row.
    return Bill(
        period=DayRange(date.fromisoformat(body["from"]), date.fromisoformat(body["to"])),
        as_of=parse_rfc3339(body["observedTime"]),
        currency=currency,
        group_by=body["groupBy"],
        billing_labels=body.get("billingLabels", ()),
        units=units,
        restricted=frozenset(body.get("restricted", ())),
        warnings=body.get("warnings", ()),
        rows=[_row(row) for row in body.get("rows", ())],
        total=_row(cast("RawBillRow", body["total"])) if "total" in body else None,
        days={
            date.fromisoformat(day["date"]): _nanos(day.get("spent", {}))
            for day in body.get("days", ())
        },
        in_use=[_in_use(row) for row in in_use.get("rows", ())],
        in_use_total=_in_use(cast("RawInUseRow", in_use["total"])) if "total" in in_use else None,
        body=body,
        quota=quota,
        namespace=namespace,
        next_page=next_page,
        teams=parse_teams(body),
        outlook=parse_outlook(body),
    )


def _cost_first(item: tuple[str, str]) -> tuple[bool, str]:
    return item[0] != COST, item[0]


def _row(row: RawBillRow) -> BillRow:
    spent = _nanos(row.get("spent", {}))
    return BillRow(
        name=row.get("name", ""),
        spent=spent,
        rounded_cost=nanos_of(row.get("roundedCost", "0")),
        net=_nanos(row.get("net", {})) if "net" in row else spent,
        labels=row.get("labels", {}),
        day=date.fromisoformat(row["date"]) if "date" in row else None,
        correction=_correction(row["correction"]) if "correction" in row else None,
    )


def _correction(fields: RawRowCorrection) -> Correction:
    return Correction(
        name=fields["name"],
        namespace=fields["namespace"],
        day=date.fromisoformat(fields["date"]),
        reason=fields.get("reason", ""),
        created_by=fields.get("createdBy", ""),
    )


def _in_use(row: RawInUseRow) -> InUse:
    return InUse(
        name=row.get("name", ""),
        charged=_nanos(row.get("charged", {})),
        running=_nanos(row.get("running", {})),
        pending=_nanos(row.get("pending", {})),
        quotas=row.get("quotas", ()),
        labels=row.get("labels", {}),
    )


def _nanos(amounts: RawAmounts) -> dict[str, int]:
    return {metric: nanos_of(text) for metric, text in amounts.items()}
