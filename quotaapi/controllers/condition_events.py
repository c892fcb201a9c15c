"""Creates events in the cluster when a condition changes: NearLimit of a quota, or Granted of a request.

The condition changes in the same transaction as its cause, and a watch reports each change. A new leader also checks
the conditions of all objects once. So a change is missed only if there was no leader, and the condition changed again
before the next one took over. A project without clusters has no QuotaUsage, so the deletion of its last cluster is not
reported.
"""

import logging
from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Final

from apis.garden.storage_keys import resource_prefix
from apis.meta.storage.record import Record
from apis.meta.values import Object
from quotaapi.apiserver.offload import in_parts
from quotaapi.controllers.controller import repeat
from quotaapi.kube.events import ClusterEvent, EventRecorder
from storage.interface import ListOptions, Reader

_log = logging.getLogger(__name__)

IDLE_SECONDS: Final = 300.0
RETRY_SECONDS: Final = 5.0

_MARK: Final = b'"conditions"'


class ConditionEvents:
    """Reports the changes of a condition for one resource. `due` returns an object's event, if one is due."""

    def __init__(
        self,
        reader: Reader,
        plural: str,
        due: Callable[[Object, datetime], ClusterEvent | None],
        recorder: EventRecorder,
        clock: Callable[[], datetime],
    ) -> None:
        self._reader = reader
        self._prefix = resource_prefix(plural)
        self._due = due
        self._recorder = recorder
        self._clock = clock

    async def run(self) -> None:
        await repeat(self._follow, RETRY_SECONDS, f"create events for {self._prefix}")

    async def _follow(self) -> None:
        async with self._reader.watch(self._prefix, 0, None) as changes:
            page = await self._reader.list(self._prefix, ListOptions(resource_version=0))
            async for records in in_parts(page.records):
                self._report(records)
            while True:
                events = await changes.next(IDLE_SECONDS)
                self._report([event.record for event in events if event.facts is not None])

    def _report(self, records: Sequence[Record]) -> None:
        """Offers the events that are due. Records without conditions are not decoded."""
        for record in records:
            if _MARK in record.body:
                event = self._due(record.object(), self._clock())
                if event is not None:
                    self._recorder.offer(event)
