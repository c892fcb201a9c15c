"""Decides which namespaces a Meter applies to."""

from apis.garden.v1beta1.wire.meter import RawMeter
from apis.meta.types.selectors import LabelSelector
from quotaapi.meter.cluster.context import MeterContext
from quotaapi.meter.cluster.namespaces import Labels


class Scope:
    """The namespaces whose objects a Meter charges.

    Normally these are the namespaces that match the Meter's selector, except for the excluded ones. The meter of a
    Shoot charges the whole cluster, as long as that Shoot exists.
    """

    def __init__(self, meter: RawMeter, context: MeterContext) -> None:
        self._context = context
        self._has_shoot = context.shoot is not None
        self._selector = LabelSelector.of_object(meter["spec"]["namespaceSelector"])

    def selects(self, namespace: str, labels: Labels | None, *, has_claim: bool) -> bool:
        """Reports whether an object in this namespace is charged.

        `labels` contains the namespace's labels, or is None if the namespace is unknown. In that case, only
        an object that already has a claim is charged.
        """
        settings = self._context.settings
        if settings.shoot:
            return self._has_shoot
        if not namespace or namespace in settings.excluded_namespaces:
            return False
        return has_claim if labels is None else self._selector.matches(labels)
