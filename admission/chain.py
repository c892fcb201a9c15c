"""The plugins of one server in their order. The first refusal ends a request.

    mutating    fills in what a request left open, before schema validation
    validating  checks the object as it would be stored, after schema validation

Quota admission comes last and is no plugin: see `admission.interface.QuotaAdmission`.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from admission.attributes import Attributes
from admission.interface import DeletePlugin, MutatingPlugin, ScopedPlugin, ValidatingPlugin
from admission.measurements import AdmissionMetrics
from apis.meta.errors import StatusError
from apis.meta.histogram import Histogram

_Run = Callable[[Any], Awaitable[None]]
OnRefusal = Callable[[Attributes, StatusError], None]


@dataclass(frozen=True, slots=True)
class Chain:
    """After a conflict both steps run again, on the fresh object. `before_delete`: the mutating step of a delete."""

    mutating: Sequence[MutatingPlugin] = ()
    validating: Sequence[ValidatingPlugin] = ()
    metrics: AdmissionMetrics = field(default_factory=AdmissionMetrics)
    before_delete: Sequence[DeletePlugin] = ()
    on_refusal: OnRefusal | None = None
    _steps: dict[tuple[str, str, str], "_Step"] = field(
        default_factory=dict, init=False, repr=False
    )

    async def mutate(self, attributes: Attributes) -> None:
        """Change `attributes.obj` in place. Raises StatusError."""
        step = self._steps.get(("admit", attributes.resource.plural, attributes.operation))
        if step is None:
            plugins = self.before_delete if attributes.obj is None else self.mutating
            step = self._step("admit", attributes, plugins, [each.admit for each in plugins])
        await step.run(attributes)

    async def validate(self, attributes: Attributes) -> None:
        """Check `attributes.obj`. A delete has no object to prepare, so its mutating step runs here. Raises StatusError."""
        if attributes.obj is None and self.before_delete:
            await self.mutate(attributes)
        step = self._steps.get(("validate", attributes.resource.plural, attributes.operation))
        if step is None:
            plugins = self.validating
            step = self._step("validate", attributes, plugins, [each.validate for each in plugins])
        await step.run(attributes)

    def _step(
        self, kind: str, attributes: Attributes, plugins: Sequence[object], runs: Sequence[_Run]
    ) -> "_Step":
        resource, operation = attributes.resource, attributes.operation
        concerned = [
            (type(plugin).__name__, run)
            for plugin, run in zip(plugins, runs, strict=True)
            if not isinstance(plugin, ScopedPlugin) or plugin.handles(resource, operation)
        ]
        step = _Step(self.metrics, kind, operation, concerned, self.on_refusal)
        self._steps[kind, resource.plural, operation] = step
        return step


class _Step:
    """The plugins of one kind for one operation, with the histograms of those that accept: this is done for every
    write, so nothing is looked up."""

    def __init__(
        self,
        metrics: AdmissionMetrics,
        kind: str,
        operation: str,
        plugins: Sequence[tuple[str, _Run]],
        on_refusal: OnRefusal | None,
    ) -> None:
        self._on_refusal = on_refusal
        self._metrics = metrics
        self._labels = kind, operation
        self._accepted = metrics.steps[kind, operation, "false"]
        self._plugins: Sequence[tuple[str, _Run, Histogram]] = [
            (name, run, metrics.plugins[name, kind, operation, "false"]) for name, run in plugins
        ]

    async def run(self, attributes: Attributes) -> None:
        clock, name = self._metrics.clock, ""
        started = before = clock()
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
            self._metrics.plugins[name, *self._labels, "true"].observe(now - before)
            self._metrics.steps[*self._labels, "true"].observe(now - started)
            raise
        self._accepted.observe(before - started)
