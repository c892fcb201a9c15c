"""Asks the server which budgets refuse the pods of a namespace, and explains them to the people who wait."""

import asyncio
import math
from collections.abc import Container, Iterator
from typing import Final, NamedTuple, cast

from apis.garden.v1beta1.common.fields import BELOW_THRESHOLD, EXHAUSTED, is_denying
from apis.garden.v1beta1.common.metric_names import canonical_metric
from apis.garden.v1beta1.metering.meter import DENY, PODS
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.meta.field_errors import go_quote
from apis.meta.types.times import parse_rfc3339
from quotaapi.kube.errors import KubeError, KubeUnavailable
from quotaapi.kube.keys import Key
from quotaapi.kube.listing import list_all
from quotaapi.meter.api_resources import APPLIED_QUOTAS
from quotaapi.meter.cluster.hub import directions
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.service import MeterService

_MAX_EXPLAINED: Final = 2
"""The number of budgets that a message names, so that it stays short enough for an Event."""


class SpentBudget(NamedTuple):
    """A spent budget. `metric` is its canonical name, and `explanation` consists of sentences for people.

    `renews_at` is a Unix time, and is infinite if the budget never renews.
    """

    metric: str
    explanation: str
    renews_at: float


class Budgets(NamedTuple):
    """The state of a namespace's budgets. `is_low` is true if any of them is spent, or nearly so."""

    spent: tuple[SpentBudget, ...] = ()
    is_low: bool = False

    def explain(self, metrics: Container[str]) -> str:
        """Returns the reason why these metrics can't be used, or an empty string if they can."""
        texts = [budget.explanation for budget in self.spent if budget.metric in metrics]
        return " ".join(texts[:_MAX_EXPLAINED])


def denying_inventory(service: MeterService, meter: str, namespace: str) -> Inventory | None:
    """Returns a Meter's inventory if that Meter refuses objects in the namespace."""
    inventory = service.inventories.get(meter)
    if inventory is None or inventory.config.action != DENY:
        return None
    return inventory if inventory.is_selected(Key(namespace, "")) else None


class BudgetReader:
    """Reads the budgets of namespaces, and remembers the spent ones for a time when the server doesn't answer."""

    def __init__(self, service: MeterService) -> None:
        self._service = service
        self._last_spent: dict[str, tuple[SpentBudget, ...]] = {}

    async def read(self, namespace: str) -> Budgets:
        """Returns the current state of a namespace's budgets. Raises KubeError."""
        budgets = await _read_budgets(self._service, namespace)
        was_spent = self._last_spent.pop(namespace, ())
        if budgets.spent:
            if not was_spent:
                self._forget_deleted_namespaces()
            self._last_spent[namespace] = budgets.spent
        return budgets

    async def read_or_recall(self, namespace: str, timeout_seconds: float) -> Budgets:
        """Like `read`, but if that fails or takes too long, returns the budgets that were spent at the last read.

        Budgets that have renewed since are left out. If none remain, this is the same as `read`.
        """
        now_seconds = self._service.context.settings.unix_time()
        spent = tuple(budget for budget in self._last_spent.get(namespace, ()) if budget.renews_at > now_seconds)
        if not spent:
            return await self.read(namespace)
        try:
            async with asyncio.timeout(timeout_seconds):
                return await self.read(namespace)
        except KubeError, TimeoutError:
            return Budgets(spent, is_low=True)

    def _forget_deleted_namespaces(self) -> None:
        self._last_spent = {
            name: spent for name, spent in self._last_spent.items() if denying_inventory(self._service, PODS, name)
        }


async def _read_budgets(service: MeterService, namespace: str) -> Budgets:
    """Returns the state of the budgets that are enforced on a namespace's pods. Raises KubeError.

    The result reflects every write that has completed. While the emergency switch is on, the server isn't needed.
    """
    if service.context.is_emergency:
        return Budgets()
    if not service.is_current:
        raise KubeUnavailable("the Meters have not been read yet")
    if denying_inventory(service, PODS, namespace) is None:
        return Budgets()
    path = APPLIED_QUOTAS.path(service.context.namespaces.charged_to(namespace))
    listed, _ = await list_all(service.context.server, path, {}, lambda obj: obj)
    quotas = list(filter(_limits_pods, cast("list[RawAppliedQuota]", listed)))
    uses = [use for quota in quotas for use in quota["status"]["budget"]["metrics"].values()]
    return Budgets(
        spent=tuple(budget for quota in quotas for budget in _spent(quota, directions(service.context, namespace))),
        is_low=any(use["state"] != BELOW_THRESHOLD for use in uses),
    )


def _limits_pods(quota: RawAppliedQuota) -> bool:
    status = quota["status"]
    return "budget" in status and not status.get("bindings") and is_denying(quota)


def _spent(quota: RawAppliedQuota, to_the_hub: str) -> Iterator[SpentBudget]:
    spec = quota["spec"]
    budget = quota["status"]["budget"]
    name = Key(spec["quotaRef"]["namespace"], spec["quotaRef"]["name"])
    renewal = f"renews at {budget['renewalTime']}" if "renewalTime" in budget else "never renews"
    renews_at = parse_rfc3339(budget["renewalTime"]).timestamp() if "renewalTime" in budget else math.inf
    contact = f" or contact {go_quote(spec['contact'])}" if spec.get("contact") else ""
    for metric, use in sorted(budget["metrics"].items()):
        if use["state"] == EXHAUSTED:
            # The text has no amounts, because each change to it is a write to every waiting Workload.
            explanation = (
                f"The {metric} budget of quota {name} is spent, and {renewal}. To get more, "
                f"use `kubectl quota request NAME --quota {name} --budget {metric}=AMOUNT --reason TEXT`"
                f"{contact}{to_the_hub}."
            )
            yield SpentBudget(canonical_metric(metric) or metric, explanation, renews_at)
