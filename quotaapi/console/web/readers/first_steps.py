"""Determines which of the steps for setting up a new installation have been completed."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from apis.garden.v1beta1.metering.meter import METERED_LABEL, PODS
from apis.meta.unstructured import dict_at, list_at
from apis.meta.values import ReadOnlyObject
from quotaapi.console.readers import quota_reader
from quotaapi.console.web.models.selections import selected
from quotaapi.console.web.readers import pickers
from quotaapi.console.web.visit import Visit

_USUAL_SELECTOR: Final = {"matchLabels": {METERED_LABEL: "true"}}


@dataclass(frozen=True, slots=True)
class FirstSteps:
    """The setup progress of an installation in which no quota limits anything yet.

    * `meter` is the name of a Meter, preferably the one for pods. It is empty if there are no Meters.
    * `labels` are the labels that a namespace needs in order to be metered.
    * `namespaces` is the number of metered namespaces, or None if the user may not list namespaces.
    """

    meter: str
    labels: Sequence[str]
    namespaces: int | None
    has_usage: bool
    prices: int

    @property
    def is_labelled(self) -> bool:
        return bool(self.meter) and self.has_usage if self.namespaces is None else bool(self.namespaces)

    @property
    def done(self) -> int:
        return sum((bool(self.meter), self.is_labelled, bool(self.prices)))


async def read_first_steps(visit: Visit, *, has_usage: bool) -> FirstSteps | None:
    """Returns the setup progress of the installation, or None if the user may not list Meters."""
    meters = await quota_reader.listed_meters(visit)
    if meters is None:
        return None
    meter: ReadOnlyObject = max(meters, key=lambda meter: meter["metadata"]["name"] == PODS, default={})
    selector = dict(dict_at(meter, "spec", "namespaceSelector")) if meter else _USUAL_SELECTOR
    namespaces = await pickers.namespaces(visit)
    return FirstSteps(
        meter=meter["metadata"]["name"] if meter else "",
        labels=[f"{key}={value}" for key, value in dict_at(selector, "matchLabels").items()],
        namespaces=None if namespaces is None else len(selected(selector, namespaces)),
        has_usage=has_usage,
        prices=sum(len(list_at(found, "spec", "prices")) for found in meters),
    )
