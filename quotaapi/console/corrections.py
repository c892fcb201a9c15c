"""Builds the Corrections that the plugin and the web UI create."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date

from apis.garden.v1beta1.correction import CORRECTION
from apis.meta.values import Object
from quotaapi.console.calls import new_object


@dataclass(frozen=True, slots=True)
class CorrectionRequest:
    """A correction to the bill, as the user entered it. If `name` is empty, the server generates one.

    The values in `metrics` may be negative. Their unit is the metric's unit multiplied by hours, such as
    GPU-hours.
    """

    namespace: str
    day: date
    metrics: Mapping[str, str]
    reason: str
    name: str = ""

    def manifest(self) -> Object:
        spec = {
            "namespace": self.namespace,
            "date": self.day.isoformat(),
            "metrics": dict(self.metrics),
            "reason": self.reason,
        }
        manifest = new_object(CORRECTION.kind, name=self.name, spec=spec)
        if not self.name:
            manifest["metadata"]["generateName"] = f"{self.namespace}-{self.day}-"
        return manifest
