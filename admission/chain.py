"""Runs the server's admission plugins in order. The first plugin that refuses a request ends it.

    mutating plugins      fill in fields that the request left unset, before schema validation
    validating plugins    check the object as it would be stored, after schema validation

The last step, which commits the request, is not a plugin. See `admission.interface.FinalAdmission`.
"""

import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from admission.attributes import Attributes
from admission.interface import (
    DeletePlugin,
    FinalAdmission,
    MutatingPlugin,
    ObjectWrite,
    ScopedPlugin,
    ValidatingPlugin,
)
from apis.meta import metrics
from apis.meta.errors import StatusError
from apis.meta.storage.transaction import Committed

_Run = Callable[[Any], Awaitable[None]]
OnRefusal = Callable[[Attributes, StatusError], None]

ADMISSION_SECONDS = (0.005, 0.025, 0.1, 0.5, 1, 2.5)
_STEP_DURATION = metrics.histogram(
    "apiserver_admission_step_admission_duration_seconds",
    "Time spent in all mutating (admit) or all validating (validate) admission plugins, in seconds.",
    ("type", "operation", "rejected"),
    buckets=ADMISSION_SECONDS,
    stability="STABLE",
)
_PLUGIN_DURATION = metrics.histogram(
    "apiserver_admission_controller_admission_duration_seconds",
    "Time spent in one admission plugin, in seconds. For QuotaAdmission, it includes the time in "
    "the queue and the write to etcd.",
    ("name", "type", "operation", "rejected"),
    buckets=ADMISSION_SECONDS,
    stability="STABLE",
)


@dataclass(frozen=True, slots=True)
class Chain:
    """Runs the admission plugins in two steps: first the mutating plugins, and then the validating ones.

    If storing the object causes a conflict, both steps run again on the updated object. For a delete, the
    mutating step runs the plugins in `before_delete`.
    """

    mutating: Sequence[MutatingPlugin] = ()
    validating: Sequence[ValidatingPlugin] = ()
    before_delete: Sequence[DeletePlugin] = ()
    on_refusal: OnRefusal | None = None
    _steps: dict[tuple[str, str, str], _Step] = field(default_factory=dict, init=False, repr=False)

    async def mutate(self, attributes: Attributes) -> None:
        """Runs the mutating plugins, which change `attributes.obj` in place.

        Raises StatusError if one of them refuses the request.
        """
        step = self._steps.get(("admit", attributes.resource.plural, attributes.operation))
        if step is None:
            plugins = self.before_delete if attributes.obj is None else self.mutating
            step = self._step("admit", attributes, plugins, [plugin.admit for plugin in plugins])
        await step.run(attributes)

    async def validate(self, attributes: Attributes) -> None:
        """Runs the validating plugins on `attributes.obj`. Raises StatusError if one refuses the request.

        For a delete, this method first calls `mutate` to run the plugins in `before_delete`. Callers skip
        `mutate` for a delete, because there is no new object to change.
        """
        if attributes.obj is None and self.before_delete:
            await self.mutate(attributes)
        step = self._steps.get(("validate", attributes.resource.plural, attributes.operation))
        if step is None:
            plugins = self.validating
            step = self._step("validate", attributes, plugins, [plugin.validate for plugin in plugins])
        await step.run(attributes)

    def _step(self, kind: str, attributes: Attributes, plugins: Sequence[object], runs: Sequence[_Run]) -> _Step:
        resource = attributes.resource
        operation = attributes.operation
        concerned = [
            (type(plugin).__name__, run)
            for plugin, run in zip(plugins, runs, strict=True)
            if not isinstance(plugin, ScopedPlugin) or plugin.handles(resource, operation)
        ]
        step = _Step(kind, operation, concerned, self.on_refusal)
        self._steps[kind, resource.plural, operation] = step
        return step


class _Step:
    """Runs and times the mutating or validating plugins for one resource and operation."""

    def __init__(
        self, kind: str, operation: str, plugins: Sequence[tuple[str, _Run]], on_refusal: OnRefusal | None
    ) -> None:
        self._on_refusal = on_refusal
        self._labels = kind, operation
        self._accepted = _STEP_DURATION.labels(kind, operation, "false")
        self._plugins = [(name, run, _PLUGIN_DURATION.labels(name, kind, operation, "false")) for name, run in plugins]

    async def run(self, attributes: Attributes) -> None:
        clock = time.monotonic
        name = ""
        started = clock()
        before = started
        try:
            for name, run, seconds in self._plugins:  # noqa: B007 -- for the refusal
                await run(attributes)
                now = clock()
                seconds.observe(now - before)
                before = now
        except StatusError as refusal:
            if self._on_refusal is not None:
                self._on_refusal(attributes, refusal)
            now = clock()
            _PLUGIN_DURATION.labels(name, *self._labels, "true").observe(now - before)
            _STEP_DURATION.labels(*self._labels, "true").observe(now - started)
            raise
        self._accepted.observe(before - started)


class MeasuredAdmission:
    """Wraps the final admission step to measure how long it takes.

    In the metrics, the step appears as a validating plugin called `name`.
    """

    def __init__(self, name: str, inner: FinalAdmission) -> None:
        self._name = name
        self._inner = inner

    async def admit(self, write: ObjectWrite) -> Committed | None:
        started = time.monotonic()
        rejected = "false"
        try:
            return await self._inner.admit(write)
        except StatusError:
            rejected = "true"
            raise
        finally:
            labels = self._name, "validate", write.attributes.operation, rejected
            _PLUGIN_DURATION.labels(*labels).observe(time.monotonic() - started)
