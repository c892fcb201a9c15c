"""The wall clock. It is passed to the server, web UI and kubectl plugin as an argument, so tests can control time."""

from collections.abc import Callable
from datetime import UTC, datetime

Clock = Callable[[], datetime]


def utc_now() -> datetime:
    return datetime.now(UTC)
