"""Explains why an object would not be refused whatever the limits, to those who may read Meters."""

from apis.garden.v1beta1.meter import DENY
from apis.garden.v1beta1.meter_status import OBSERVING, SKIPPED, clusters_of, ready_condition
from apis.meta.types.selectors import LabelSelector
from apis.meta.values import Object


def metering_note(resource: str, meter: Object | None, namespace: Object) -> str:
    """Returns a sentence if a Meter does not enforce quotas in a namespace, or else an empty string."""
    if meter is None:
        return f"There is no Meter {resource}, so objects of that resource are free."
    metadata, spec = namespace["metadata"], meter["spec"]
    selector = LabelSelector.of_object(spec["namespaceSelector"])
    if not selector.matches(metadata.get("labels") or {}):
        return (
            f"The Meter {resource} charges nothing in {metadata['name']}: it selects namespaces "
            f"with the labels {selector}."
        )
    ready = ready_condition(meter.get("status"))
    if ready.get("status") != "True" or ready.get("reason") == SKIPPED:
        return f"The Meter {resource} may not be in force: {ready.get('message')}."
    if spec["action"] != DENY:
        return f"The Meter {resource} refuses nothing: its action is {spec['action']}."
    if any(ready_condition(each).get("reason") == OBSERVING for each in clusters_of(meter)):
        return f"The Meter {resource} may not be in force: a cluster runs its meter with --observe."
    return ""
