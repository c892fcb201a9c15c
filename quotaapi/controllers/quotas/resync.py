"""Recomputes every ledger, and repairs the ones that are wrong.

An object and its ledgers are always written in the same transaction, so each ledger should match the sum of its
objects. Any difference is called *drift*. Drift means that the server has a bug or that something else has written
to etcd. It is counted in a metric and logged as an error.

Each round reads everything at one revision, page by page. It keeps only the ledgers and the recomputed sums
in memory. `admission.quota.recount` explains what is compared, and in which order.

The server keeps admitting requests during a round, so a recomputed sum can become outdated. A repair is
therefore only committed if its ledger hasn't been written since the recount. Otherwise, the ledger is
compared again. A very busy ledger might change during every attempt. It then stays wrong until there is a
quiet moment, and the metric keeps reporting it.
"""

import logging
from collections.abc import Sequence
from typing import Final

from admission.quota.model.usage import encode
from admission.quota.recount import Recount
from admission.quota.write_rules.repair_change import LedgerDiscrepancy, LedgerKind, LedgerRepair
from apis.garden.storage_keys import LEDGERS
from apis.group import GROUP
from apis.meta import metrics
from apis.meta.storage.record import InconsistentRecord
from quotaapi.apiserver.offload import in_parts
from quotaapi.apiserver.pacing import pause
from quotaapi.controllers.runtime.context import ControllerContext
from quotaapi.controllers.runtime.controller import Controller
from quotaapi.kube.controller_loop import Again
from storage.paging import read_pages

_log = logging.getLogger(__name__)

COMPARED_LEDGERS: Final = 100
"""A round yields to the event loop after it has compared this many ledgers."""
PASSES: Final = 5
"""The maximum number of recounts in one round. The recount is only repeated while there is something to repair."""

_LEDGER_DRIFT = metrics.counter(
    "quotaapi_ledger_drift_total",
    "Number of incorrect balances found by resyncs. It stays at 0 unless something else writes to etcd.",
    stability="BETA",
)
_LEDGER_REPAIRED = metrics.counter("quotaapi_ledger_repaired_total", "Number of balances repaired by resyncs.")
_RESYNCS = metrics.counter("quotaapi_resync_rounds_total", "Number of times that all balances were resynced.")


def resync(context: ControllerContext, interval_seconds: float) -> Controller:
    async def reconcile(_key: str) -> Again:
        await recount_and_repair(context)
        return interval_seconds

    return Controller("resync", reconcile, longest_retry_seconds=interval_seconds)


async def recount_and_repair(context: ControllerContext) -> bool:
    """Recounts all ledgers, and repairs the wrong ones. Returns whether all ledgers are correct at the end.

    A newer release may have stored charges that this release cannot count. In that case, this function raises
    InconsistentRecord and repairs nothing.
    """
    reported: set[str] = set()
    for _ in range(PASSES):
        findings = await _recount(context)
        _report(findings, reported)
        if not findings:
            _RESYNCS.inc()
            return True
        for finding in findings:
            await _repair(context, finding)
    _RESYNCS.inc()
    return False


async def _recount(context: ControllerContext) -> Sequence[LedgerDiscrepancy]:
    recount = Recount(context.evaluator.kinds, context.views)
    revision = await context.backend.current_revision()
    for prefix in (LEDGERS, f"{GROUP}/"):
        async for page in read_pages(context.backend, prefix, revision=revision):
            async for records in in_parts(page):
                recount.add(records)
            await pause()
    found: list[LedgerDiscrepancy] = []
    for number, finding in enumerate(recount.findings(), 1):
        if finding is not None:
            found.append(finding)
        if number % COMPARED_LEDGERS == 0:
            await pause()
    return found


def _report(findings: Sequence[LedgerDiscrepancy], reported: set[str]) -> None:
    """Logs each wrong ledger and counts it in the drift metric.

    `reported` contains the ledgers that this round has already reported, so that none is counted twice.
    """
    for finding in findings:
        if finding.drift and finding.key not in reported:
            reported.add(finding.key)
            _LEDGER_DRIFT.inc()
            counted = finding.kind not in (LedgerKind.USAGE, LedgerKind.QUOTA)
            count = f"{finding.count} and " if counted else ""
            _log.error(
                "drift: %s has %s, but should have %s%s", finding.key, finding.found, count, encode(finding.used)
            )


async def _repair(context: ControllerContext, finding: LedgerDiscrepancy) -> None:
    try:
        committed = await context.write_ledgers(LedgerRepair(finding))
    except InconsistentRecord as error:
        # The balance is impossible, for example negative. It has already been reported as drift.
        _log.error("cannot repair %s: %s", finding.key, error)
        return
    if committed is None:
        _log.info("%s has changed since it was compared, and will be compared again", finding.key)
        return
    _LEDGER_REPAIRED.inc(finding.drift)
    _log.log(
        logging.WARNING if finding.drift else logging.DEBUG, "repaired %s %s", finding.kind.name.lower(), finding.key
    )
