"""The timings and audit annotations of a request, which are collected while it is served.

The current request's trace is a context variable, so that it need not be passed through every layer. Tasks inherit it
from the request that starts them. It feeds logs, spans and the audit event; no decision may depend on it.
"""

from collections.abc import Callable
from contextvars import ContextVar


class Trace:
    """The trace of one request.

    * `steps` has the name and end of each step so far, by `monotonic`. A step begins when the previous one ends.
    * `annotations` are written to the audit event. They are None if the request is not audited.
    * `reference` is the event's `objectRef`, if it has one.
    * `records_body` is true if the audit level is at least Request, so that annotations may quote the object.
    * `writes` is true while a write is running, which continues even if the client leaves.
    * `on_written` is called when that write ends, with its error or None.
    """

    __slots__ = (
        "annotations",
        "monotonic",
        "on_written",
        "records_body",
        "reference",
        "started",
        "steps",
        "writes",
    )

    def __init__(self, monotonic: Callable[[], float]) -> None:
        self.monotonic = monotonic
        self.started = monotonic()
        self.steps: list[tuple[str, float]] = []
        self.annotations: dict[str, str] | None = None
        self.reference: dict[str, str] | None = None
        self.records_body = False
        self.writes = False
        self.on_written: Callable[[Exception | None], None] | None = None

    def step(self, name: str) -> None:
        """Records the end of a step."""
        self.steps.append((name, self.monotonic()))

    def durations(self) -> dict[str, float]:
        """Returns the seconds spent on each step. Repetitions of a step are added up."""
        found: dict[str, float] = {}
        begun = self.started
        for name, ended in self.steps:
            found[name] = found.get(name, 0.0) + ended - begun
            begun = ended
        return found


_CURRENT: ContextVar[Trace | None] = ContextVar("trace", default=None)


def begin(monotonic: Callable[[], float]) -> Trace:
    """Starts the trace of a request, timed in seconds by `monotonic`."""
    trace = Trace(monotonic)
    _CURRENT.set(trace)
    return trace


def step(name: str) -> None:
    """Records the end of a step of the current request."""
    if (trace := _CURRENT.get()) is not None:
        trace.step(name)


def annotate(key: str, value: str) -> None:
    """Annotates the audit event of the current request, if it has one. A key keeps its first value."""
    if (trace := _CURRENT.get()) is not None and trace.annotations is not None:
        trace.annotations.setdefault(key, value)


def name_object(name: str) -> None:
    """Names the object of a create in its audit event. Neither path nor body has a generated name."""
    if name and (trace := _CURRENT.get()) is not None and trace.reference is not None:
        trace.reference["name"] = name


def write_begins() -> None:
    if (trace := _CURRENT.get()) is not None:
        trace.writes = True


def write_ends(error: Exception | None) -> None:
    """Records the end of the current request's write. `error` is None if it succeeded."""
    trace = _CURRENT.get()
    if trace is None:
        return
    trace.writes = False
    if trace.on_written is not None:
        on_written = trace.on_written
        trace.on_written = None
        on_written(error)


def current() -> Trace | None:
    """Returns the current request's trace, or None outside of a request, as in controllers."""
    return _CURRENT.get()
