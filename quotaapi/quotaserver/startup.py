"""Keeps a server from serving while it may still change the past (`quotaapi.controllers.metering.backdating`)."""

from datetime import datetime

from apis.meta.clock import Clock


class Startup:
    """Holds back API requests until `finish` is called. Only until then can the ledgers' clock be set back."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._past: datetime | None = None
        self._has_finished = False

    def check(self) -> str:
        """Returns the reason why the server can't serve yet, or an empty string."""
        return "" if self._has_finished else "this server is still starting"

    def ledger_time(self) -> datetime:
        """Returns the time as of which quota admission changes the ledgers."""
        return self._clock() if self._has_finished or self._past is None else self._past

    def set_back(self, past: datetime) -> None:
        self._past = past

    def finish(self) -> None:
        self._has_finished = True
