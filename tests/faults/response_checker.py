"""Derives from the responses to clients which objects may exist, and finds contradictions."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from tests.helpers.clients.api import Answer, Object

LABEL = "faults/token"
"""A label with a unique token per create, which shows which request created an object."""

Outcome = Answer | Exception
"""An exception: the connection ended without a response."""

_NOT_DONE = frozenset({400, 403, 404, 409, 413, 422, 429, 503, 507})
"""Statuses that guarantee that nothing was stored."""


def is_unknown(outcome: Outcome) -> bool:
    """504 or no response: the write may have been applied, or may still be applied later."""
    return not isinstance(outcome, Answer) or outcome.status == 504


@dataclass(slots=True)
class Expected:
    """One object. `sizes`: its possible sizes; None means that it may not exist."""

    token: str
    sizes: set[int | None]
    known: bool = True
    """False after a write with an unknown outcome. Clients then no longer use the object."""


@dataclass(slots=True)
class ResponseChecker:
    """Collects responses. `violations`: responses that are wrong whatever is stored."""

    objects: dict[str, Expected] = field(default_factory=dict)
    violations: list[str] = field(default_factory=list)
    counts: dict[str, int] = field(default_factory=dict)
    conflicts: bool = False
    """Whether a write may fail with a conflict although no other client writes the object. This can only happen while a
    backup is being restored."""

    def created(self, name: str, token: str, size: int, outcome: Outcome) -> bool:
        """Returns whether the object certainly exists now."""
        self._count("create", outcome)
        if is_unknown(outcome):
            self.objects[name] = Expected(token, {size, None}, known=False)
        elif self._is(outcome, 201):
            self.objects[name] = Expected(token, {size})
            return True
        else:
            self.objects[name] = Expected(token, {None})
            # Names are never reused, so there cannot be a conflict.
            self._check_refusal("create", name, outcome, never={404, 409})
        return False

    def resized(self, name: str, size: int, outcome: Outcome) -> None:
        self._count("update", outcome)
        expected = self.objects[name]
        if is_unknown(outcome):
            expected.sizes.add(size)
            expected.known = False
        elif self._is(outcome, 200):
            expected.sizes = {size}
        else:
            self._check_refusal("update", name, outcome, never={404, *self._conflict})

    def deleted(self, name: str, outcome: Outcome) -> None:
        self._count("delete", outcome)
        expected = self.objects[name]
        if is_unknown(outcome):
            expected.sizes.add(None)
            expected.known = False
        elif self._is(outcome, 200):
            expected.sizes = {None}
        else:
            self._check_refusal("delete", name, outcome, never={403, 404, *self._conflict})

    def read(self, name: str, outcome: Outcome) -> None:
        """Check a consistent read of an object whose state is known."""
        self._count("get", outcome)
        if not isinstance(outcome, Answer):
            return
        expected = self.objects[name]
        found: int | None
        if outcome.status == 200:
            found = size_of(outcome.body)
        elif outcome.status == 404:
            found = None
        else:
            self._check_refusal("get", name, outcome, never={403, 409})
            return
        if found not in expected.sizes:
            self.violations.append(f"get {name}: expected {expected.sizes}, found {found}")

    def reconcile(self, stored: Iterable[Object]) -> list[str]:
        """All violations, including contradictions between the responses and the `stored` objects."""
        found = {obj["metadata"]["name"]: obj for obj in stored}
        strangers = found.keys() - self.objects.keys()
        problems = [*self.violations, *(f"{name} was never asked for" for name in strangers)]
        for name, expected in self.objects.items():
            obj = found.get(name)
            size = size_of(obj) if obj is not None else None
            if size not in expected.sizes:
                problems.append(f"{name}: expected one of {expected.sizes}, found {size}")
            if obj is not None and obj["metadata"]["labels"][LABEL] != expected.token:
                problems.append(f"{name}: created by a different request than the one that got 201")
        return problems

    @property
    def _conflict(self) -> set[int]:
        return set() if self.conflicts else {409}

    @staticmethod
    def _is(outcome: Outcome, status: int) -> bool:
        return isinstance(outcome, Answer) and outcome.status == status

    def _check_refusal(self, verb: str, name: str, outcome: Outcome, *, never: set[int]) -> None:
        assert isinstance(outcome, Answer)
        if outcome.status not in _NOT_DONE or outcome.status in never:
            self.violations.append(f"{verb} {name}: {outcome}")
        elif outcome.status in {429, 503} and not _retry_seconds(outcome.body):
            self.violations.append(f"{verb} {name}: no retryAfterSeconds: {outcome}")

    def _count(self, verb: str, outcome: Outcome) -> None:
        what = str(outcome.status) if isinstance(outcome, Answer) else "no answer"
        key = f"{verb} {what}"
        self.counts[key] = self.counts.get(key, 0) + 1

    def summary(self) -> str:
        return ", ".join(f"{what}: {count}" for what, count in sorted(self.counts.items()))


def size_of(shoot: Mapping[str, object]) -> int:
    """The maximum number of machines of the shoot's only worker group."""
    spec: Object = shoot["spec"]  # type: ignore[assignment]  # JSON
    size: int = spec["cloud"]["aws"]["workers"][0]["autoScalerMax"]
    return size


def _retry_seconds(status: Object) -> int:
    seconds: int = (status.get("details") or {}).get("retryAfterSeconds") or 0
    return seconds
