"""Collects the timings and audit annotations of an API request while it is being served.

The current request's trace is stored in a context variable, so that it doesn't have to be passed through
every layer. Tasks inherit it from the request that starts them. The trace is only used for logs, spans and
the audit event, and no decision may depend on it.
"""

from collections.abc import Callable
from contextvars import ContextVar


class Trace:
    """The timings and audit data that have been collected for one API request.

    * `steps` contains the name and end time of each step so far, according to `monotonic`. Each step begins
      when the previous one ends.
    * `annotations` are added to the audit event. This is None if the request isn't audited.
    * `reference` is the audit event's `objectRef`, if it has one.
    * `records_body` is true if the audit level is at least Request, in which case annotations may
      quote the object.
    * `writes` is true while the request is writing to storage. That write continues even if
      the client disconnects.
    * `on_written` is called when that write finishes, with its error or None.
    """

    __slots__ = ("annotations", "monotonic", "on_written", "records_body", "reference", "started", "steps", "writes")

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
    """Records that the current request has finished the step `name`."""
    if (trace := _CURRENT.get()) is not None:
        trace.step(name)


def annotate(key: str, value: str) -> None:
    """Adds an annotation to the current request's audit event, if any. An existing key isn't overwritten."""
    if (trace := _CURRENT.get()) is not None and trace.annotations is not None:
        trace.annotations.setdefault(key, value)


def name_object(name: str) -> None:
    """Records the name of a newly created object in the current request's audit event.

    This is needed for generated names, which appear in neither the request's path nor its body.
    """
    if name and (trace := _CURRENT.get()) is not None and trace.reference is not None:
        trace.reference["name"] = name


def write_begins() -> None:
    if (trace := _CURRENT.get()) is not None:
        trace.writes = True


def write_ends(error: Exception | None) -> None:
    """Records that the current request's write has finished. `error` is None if it succeeded."""
    trace = _CURRENT.get()
    if trace is None:
        return
    trace.writes = False
    if trace.on_written is not None:
        on_written = trace.on_written
        trace.on_written = None
        on_written(error)


def current() -> Trace | None:
    """Returns the current request's trace, or None outside of a request, for example in a controller."""
    return _CURRENT.get()
