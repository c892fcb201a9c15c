"""The stored log of refused requests.

It has one record per namespace and day, under the key `~refusals/{date}/{namespace}`. An index leads from
each quota to the records that name it.

**Each request is counted in exactly one row,** so the rows add up to the number of requests. A request can
exceed several limits of several quotas at once. Its row lists them all. This way, the request appears among
the refusals of every quota that refused it.

**The size of a record is bounded,** even though tenants choose the names of workloads and department admins
choose the names of quotas. When the record fills up, its rows get less detailed:

1. A normal row names the workload. The number of these rows is limited.
2. After that, a request is counted in a *remainder* row, which keeps only the action (`Deny` or `Warn`) and
   the quotas. So a flood of invented workload names can't hide a refusal from the quota's owner. The number
   of these rows is limited too.
3. After that, a request is counted in a row that keeps only the action and the namespace's uid. That row
   isn't listed under any quota. A namespace can be created again and again, so even these rows
   are limited (`SEVERAL_UIDS`).

**Records can be merged.** Each replica collects rows in memory in the same format, and adds them to the
stored ones.

**A row records whom it belongs to.** It contains the uid of its namespace, and the names and uids of each
exceeded quota, of its ancestors, and of its descendants that selected the namespace at that time. Creating,
deleting or moving quotas or namespaces later therefore doesn't reveal the row to anyone new.

That is also how a team sees its department's refusals. Looking up the team's current namespaces instead would show it
the past of any namespace that moves in.

**The index** keeps a department's report from reading every other team's records. The bill's index can't be reused,
because it leaves out namespaces that have spent nothing, such as one whose first pod was refused. An entry is written
once a day, and before its record, so a crash can leave an entry too many but never one too few.

**The meter's temporary refusals aren't recorded.** No limit was exceeded, so there is no quota to name, and raising
one wouldn't help.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from types import MappingProxyType
from typing import Final, NamedTuple

from admission.quota.model.views import QuotaView
from apis.garden.v1beta1.common.amounts import decimal_text
from apis.garden.v1beta1.common.fields import Action
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.refusal_causes import ExceededLimit, Shortage, TooFastForBudget
from apis.garden.v1beta1.reports.refusal import MAX_WORKLOAD_ROWS
from apis.meta.encoding import codec
from apis.meta.storage.record import Record
from apis.meta.types.quantity import nanos_of
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.types.units import ZERO, Nanos
from apis.meta.values import Object, valueclass

MAX_CAUSES: Final = 8
"""The maximum number of limits and budgets that a row names."""

MAX_REMAINDER_ROWS: Final = 10
"""The maximum number of remainder rows that name quotas."""

MAX_ROWS_WITHOUT_QUOTAS: Final = 6
"""The maximum number of further remainder rows, which only name the action and the namespace's uid."""

SEVERAL_UIDS: Final = "several"
"""Replaces the namespace's uid once all other rows are taken.

It matches no namespace, so only users with cluster-wide permission see the row. An empty uid wouldn't do,
because it means that the uid is unknown, and matches every namespace of that name.
"""


class QuotaIdentity(NamedTuple):
    """A quota's `namespace/name` and uid."""

    name: str
    uid: str


@valueclass
class RecordedCause:
    """A limit or budget that a request exceeded.

    `lineage` is the path from the top-level quota down to the quota that sets the limit or budget. It is empty
    for the maximum number of a namespace's claims or quotas, which no quota sets. `descendants` are the quotas below
    that quota that selected the namespace. There are at most `selection.MAX_CHILD_QUOTAS` of them.
    """

    lineage: tuple[QuotaIdentity, ...]
    metric: str = ""
    reason: str = ""
    descendants: tuple[QuotaIdentity, ...] = ()

    def encode(self) -> Object:
        encoded = {"lineage": list(map(list, self.lineage)), "metric": self.metric, "reason": self.reason}
        if self.descendants:
            encoded["descendants"] = list(map(list, self.descendants))
        return encoded

    @classmethod
    def decode(cls, encoded: Object) -> RecordedCause:
        lineage = tuple(map(QuotaIdentity._make, encoded["lineage"]))
        descendants = tuple(map(QuotaIdentity._make, encoded.get("descendants", ())))
        return cls(lineage, encoded["metric"], encoded["reason"], descendants)


@valueclass
class Subject:
    """Identifies a row of the refusal log. Requests with the same subject are counted in the same row.

    The number of rows is limited. If no row is left for a request's workload, the request is counted in a
    *remainder* row. In such a row, `workload` is empty.
    """

    action: Action
    namespace_uid: str = ""
    causes: tuple[RecordedCause, ...] = ()
    workload: str = ""

    @property
    def has_all_causes(self) -> bool:
        """Whether it is certain that `causes` has every limit and budget that the requests exceeded."""
        return bool(self.workload) and len(self.causes) < MAX_CAUSES

    def remainder(self) -> Subject:
        """Returns a copy of the subject that omits the workload and the metrics.

        The copy is used once all rows for individual workloads are taken.
        """
        causes = {replace(cause, metric="", reason="") for cause in self.causes if cause.lineage}
        return replace(self, causes=tuple(sorted(causes, key=lambda cause: cause.lineage)), workload="")

    def encode(self) -> Object:
        return {
            "action": self.action.value,
            "namespaceUID": self.namespace_uid,
            "workload": self.workload,
            "causes": [cause.encode() for cause in self.causes],
        }


class Tally(NamedTuple):
    """The number of requests in one row of the refusal log, and the time of the most recent one.

    `max_requested` maps the metrics of the row's causes to the largest increase that one request asked for, in nanos.
    """

    requests: int
    last_time: datetime
    max_requested: Mapping[str, Nanos] = MappingProxyType({})

    def plus(self, other: Tally | None) -> Tally:
        if other is None:
            return self
        largest = dict(other.max_requested)
        for metric, nanos in self.max_requested.items():
            largest[metric] = max(nanos, largest.get(metric, ZERO))
        return Tally(self.requests + other.requests, max(self.last_time, other.last_time), largest)

    def without_amounts(self) -> Tally:
        return Tally(self.requests, self.last_time)


class DayRefusals:
    """The refusals in one namespace on one day. The rows are in order of first appearance."""

    def __init__(self) -> None:
        self.rows: dict[Subject, Tally] = {}

    def add(self, subject: Subject, tally: Tally) -> None:
        """Adds `tally` to the row for `subject`.

        If the maximum number of rows has been reached, a less detailed row may be used instead.
        """
        if subject.workload and not self._fits(subject, MAX_WORKLOAD_ROWS):
            subject = subject.remainder()
            tally = tally.without_amounts()
        if not subject.workload and not self._fits(subject, MAX_REMAINDER_ROWS):
            subject = Subject(subject.action, subject.namespace_uid)
            if not self._fits(subject, MAX_REMAINDER_ROWS + MAX_ROWS_WITHOUT_QUOTAS):
                subject = Subject(subject.action, SEVERAL_UIDS)
        self.rows[subject] = tally.plus(self.rows.get(subject))

    def merge(self, other: DayRefusals) -> None:
        for subject, tally in other.rows.items():
            self.add(subject, tally)

    def quotas(self) -> set[str]:
        """Returns the `namespace/name` of each quota whose index must lead to this record."""
        causes = (cause for subject in self.rows for cause in subject.causes)
        return {quota.name for cause in causes for quota in (*cause.lineage, *cause.descendants)}

    def _fits(self, subject: Subject, max_rows: int) -> bool:
        if subject in self.rows:
            return True
        return sum(bool(row.workload) == bool(subject.workload) for row in self.rows) < max_rows

    def encode(self) -> bytes:
        """Encodes the rows as the body of the stored record."""
        return codec.encode({"rows": [_encode_row(*row) for row in self.rows.items()]})

    @classmethod
    def of_record(cls, record: Record | None) -> DayRefusals:
        """Decodes a record under `~refusals/`. None stands for a day without refusals."""
        refusals = cls()
        if record is not None:
            refusals.rows = dict(map(_decode_row, record.object()["rows"]))
        return refusals


def _encode_row(subject: Subject, tally: Tally) -> Object:
    row = subject.encode() | {"count": tally.requests, "lastTime": format_rfc3339(tally.last_time)}
    if amounts := sorted(tally.max_requested.items()):
        row["maxRequested"] = {metric: decimal_text(nanos) for metric, nanos in amounts}
    return row


def _decode_row(row: Object) -> tuple[Subject, Tally]:
    causes = tuple(map(RecordedCause.decode, row["causes"]))
    subject = Subject(Action(row["action"]), row["namespaceUID"], causes, row["workload"])
    amounts = {metric: nanos_of(text) for metric, text in row.get("maxRequested", {}).items()}
    return subject, Tally(row["count"], parse_rfc3339(row["lastTime"]), amounts)


@valueclass
class Excess:
    """The limits and budgets that one request exceeds.

    They are listed in `refused` if their quota's `spec.action` is `Deny`, and in `tolerated` if it is `Warn`.
    `quotas` contains all quotas that apply to the object, including parent quotas.
    """

    refused: Sequence[Shortage]
    tolerated: Sequence[Shortage]
    quotas: Sequence[QuotaView]
    namespace_uid: str

    def subject(self, workload: str, *, is_admitted: bool) -> Subject:
        """Returns the `Subject` that identifies this request's row in the refusal log.

        If the request was denied, quotas that only warn are left out, because they didn't cause the denial.
        """
        shortages = [*self.refused, *self.tolerated] if is_admitted else self.refused
        action = Action.WARN if is_admitted else Action.DENY
        return Subject(action, self.namespace_uid, self._causes(shortages), workload)

    def tally(self, subject: Subject, now: datetime) -> Tally:
        """Returns the tally for just this request, with the amounts of the metrics that `subject` names."""
        named = {(cause.lineage, cause.metric) for cause in subject.causes}
        amounts: dict[str, Nanos] = {}
        for shortage in (*self.refused, *self.tolerated):
            is_named = (self._lineage(shortage), shortage.name) in named
            if is_named and isinstance(shortage, ExceededLimit | TooFastForBudget) and shortage.requested:
                amounts[shortage.name] = max(shortage.requested, amounts.get(shortage.name, ZERO))
        return Tally(1, now, amounts)

    def _causes(self, shortages: Iterable[Shortage]) -> tuple[RecordedCause, ...]:
        """Returns up to `MAX_CAUSES` causes to record.

        Every quota gets one cause before any quota gets a second, and ancestors come before their
        descendants.
        """
        by_quota: dict[tuple[QuotaIdentity, ...], list[RecordedCause]] = {}
        for shortage in shortages:
            lineage = self._lineage(shortage)
            cause = RecordedCause(lineage, shortage.name, shortage.reason, self._descendants(shortage))
            by_quota.setdefault(lineage, []).append(cause)
        ranked = {
            (rank, len(lineage), lineage): cause
            for lineage, causes in by_quota.items()
            for rank, cause in enumerate(causes)
        }
        return tuple(ranked[order] for order in sorted(ranked)[:MAX_CAUSES])

    def _lineage(self, shortage: Shortage) -> tuple[QuotaIdentity, ...]:
        return tuple(reversed(list(self._upwards(shortage.quota))))

    def _descendants(self, shortage: Shortage) -> tuple[QuotaIdentity, ...]:
        exceeded = str(shortage.quota)
        below = (
            QuotaIdentity(str(quota.ref), quota.uid)
            for quota in self.quotas
            if quota.parent and any(ancestor.name == exceeded for ancestor in self._upwards(quota.parent))
        )
        return tuple(sorted(below))

    def _upwards(self, name: QuotaRef | None) -> Iterator[QuotaIdentity]:
        quotas = {quota.ref: quota for quota in self.quotas}
        while name in quotas:
            quota = quotas.pop(name)
            yield QuotaIdentity(str(quota.ref), quota.uid)
            name = quota.parent
