"""Usage and limits of quotas in Prometheus' text format, from the watch cache.

An installation has thousands of quotas, of which few change between two scrapes. So the lines of each record are kept
until it changes. Every process has the same quotas in its cache: only the one that is scraped reports them.
"""

from collections.abc import AsyncIterator, Sequence
from typing import Final

from apis.garden.v1beta1.quota import DEFAULT_WARN_AT_PERCENT
from apis.garden.v1beta1.register import QUOTA, QUOTA_USAGE
from apis.meta.types.quantity import NANOS, nanos_of
from apis.meta.values import Object, valueclass
from apis.transactions.keys import resource_prefix
from apis.transactions.record import Record
from quotaapi.endpoints.streaming.long_response import Piece
from quotaapi.metrics import own as declared
from quotaapi.metrics import text_format
from quotaapi.metrics.metric import Family, Labels
from storage.cache.time_slice import TimeSlices
from storage.interface import Reader

_SLICE_SECONDS: Final = 0.0001
"""A request takes several iterations of the event loop, and waits for one slice in each."""
_PIECE_QUOTAS: Final = 100
_CHECK_RECORDS: Final = 16
"""Between two looks at the clock."""
_PROJECT: Final = "project"


@valueclass
class _Lines:
    """Of `record`. `quota`: the namespace and name of the quota, `scope` its scope. `warn_ratio` is empty
    for a QuotaUsage."""

    record: Record
    quota: tuple[str, str]
    scope: str
    used: bytes
    hard: bytes
    warn_ratio: bytes


class QuotaMetrics:
    def __init__(self, reader: Reader, *, max_project_quotas: int) -> None:
        """`max_project_quotas`: so many quotas of scope `project` have lines for each project, the first ones by
        namespace and name."""
        self._reader = reader
        self._max_project_quotas = max_project_quotas
        self._slices = TimeSlices(_SLICE_SECONDS)
        self._known: dict[str, dict[str, _Lines]] = {}
        self._pieces: dict[tuple[str, int], tuple[list[bytes], Piece]] = {}

    async def pieces(self) -> AsyncIterator[Piece]:
        """All families of quotas. Other tasks run in between."""
        quotas = await self._lines(QUOTA.plural)
        of_projects = [lines.quota for lines in quotas if lines.scope == _PROJECT]
        reported = frozenset(of_projects[: self._max_project_quotas])
        shown = [lines for lines in quotas if lines.scope != _PROJECT]
        if reported:
            usages = await self._lines(QUOTA_USAGE.plural)
            shown += [u for u in usages if u.scope == _PROJECT and u.quota in reported]
        for metric, texts in (
            (declared.QUOTA_USED, [lines.used for lines in shown]),
            (declared.QUOTA_HARD, [lines.hard for lines in shown]),
            (declared.QUOTA_WARN_RATIO, [lines.warn_ratio for lines in quotas]),
        ):
            yield Piece(text_format.head(metric).encode())
            for start in range(0, len(texts), _PIECE_QUOTAS):
                yield self._piece((metric.name, start), texts[start : start + _PIECE_QUOTAS])
        left_out = declared.QUOTAS_LEFT_OUT.of(len(of_projects) - len(reported))
        yield Piece(text_format.text(left_out))

    def _piece(self, place: tuple[str, int], texts: list[bytes]) -> Piece:
        """The same as in the previous scrape if nothing has changed, so that it need not be compressed again."""
        before = self._pieces.get(place)
        if before is None or before[0] != texts:
            before = self._pieces[place] = texts, Piece(b"".join(texts))
        return before[1]

    async def _lines(self, plural: str) -> Sequence[_Lines]:
        records = self._reader.cached(resource_prefix(plural)) or ()
        known = self._known.get(plural, {})
        found: dict[str, _Lines] = {}
        time_slice = await self._slices.begin()
        for record in records:
            lines = known.get(record.key)
            # Not by version: after a restore of etcd, an object can have the version of another one.
            if lines is None or lines.record is not record:
                lines = _lines_of(record)
            found[record.key] = lines
            if len(found) % _CHECK_RECORDS == 0 and time_slice.is_over():
                await time_slice.renew()
        self._known[plural] = found
        return list(found.values())


def _lines_of(record: Record) -> _Lines:
    obj = record.object()
    metadata, spec, status = obj["metadata"], obj["spec"], obj.get("status") or {}
    project, reference, warn_ratio = "", metadata, Family(declared.QUOTA_WARN_RATIO)
    if "quotaRef" in spec:
        project, reference = metadata["namespace"], spec["quotaRef"]
    quota = reference["namespace"], reference["name"]
    if not project:
        warn_ratio.values[quota] = (spec.get("warnAtPercent", DEFAULT_WARN_AT_PERCENT) / 100,)
    labels = (*quota, project)
    return _Lines(
        record,
        quota,
        spec.get("scope", ""),
        _text(Family(declared.QUOTA_USED), labels, status.get("used") or {}),
        _text(Family(declared.QUOTA_HARD), labels, status.get("hard") or {}),
        "".join(text_format.lines(warn_ratio)).encode(),
    )


def _text(family: Family, labels: Labels, amounts: Object) -> bytes:
    for metric, amount in amounts.items():
        family.values[(*labels, metric)] = (nanos_of(amount) / NANOS,)
    return "".join(text_format.lines(family)).encode()
