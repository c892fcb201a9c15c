"""Compares a member's namespaces with those on the hub, for the status of its MeteredCluster.

Most members carry few of the hub's labels, and that is no mistake. So the check adds the member's labels to those of
the hub's namespace, and looks for quotas that only select the result.
"""

import asyncio
from collections.abc import Iterator, Mapping, Sequence, Set
from typing import Final, NoReturn

from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.metering.member_namespaces import MAX_LISTED, NAMESPACES_MATCH, NamespaceReason
from apis.garden.v1beta1.metering.meter import FAIL, FAILURE_POLICY_LABEL, IGNORE, METERED_LABEL, NODES
from apis.garden.v1beta1.metering.meteredcluster import CHARGE_TO, restriction_of
from apis.garden.v1beta1.wire.meteredcluster import RawMemberNamespace
from apis.kubernetes.namespaces import NAME_LABEL
from quotaapi.kube.controller_loop import Again, ControllerLoop
from quotaapi.kube.keys import Key
from quotaapi.meter.cluster.context import MeterContext
from quotaapi.meter.cluster.namespaces import Labels
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.status.cluster_status import ClusterStatus, Readiness

_ROUND_SECONDS: Final = 2.0

_MISTAKES: Final = {
    NamespaceReason.LABELS_DIFFER: "quotas would select {} by the labels here, but only the hub's labels count: "
    "label the hub's namespaces in the same way",
    NamespaceReason.MISSING: f"the hub has no namespace for {{}}: create it there, or set the label {CHARGE_TO} here",
    NamespaceReason.TERMINATING: f"the hub's namespace for {{}} is being deleted: set the label {CHARGE_TO} here, "
    "or delete the namespace here too",
    NamespaceReason.NOT_METERED: "a Meter doesn't select {} here, despite a quota's labels or a metered namespace on "
    f"the hub: add the Meter's label here, which by default is {METERED_LABEL}=true",
    NamespaceReason.FAILS_OPEN_ONLY_ON_HUB: "the hub's namespace for {} fails open, but the one here doesn't: add the "
    f"label {FAILURE_POLICY_LABEL}={IGNORE} here, or give it the value {FAIL} if the difference is intended",
}


class NamespaceCheck:
    """Keeps `status.namespaces` and its condition up to date while `run` runs. It does nothing outside a member."""

    def __init__(self, context: MeterContext, inventories: Mapping[str, Inventory], status: ClusterStatus) -> None:
        self._context = context
        self._inventories = inventories
        self._status = status
        self._loop: ControllerLoop[str] = ControllerLoop("namespace-check", self._reconcile, expected=())
        self._checked: object = None

    async def run(self) -> NoReturn:
        if self._context.namespaces.is_member:
            self._loop.add(self._context.settings.cluster)
        await self._loop.run()

    async def _reconcile(self, _cluster: str) -> Again:
        namespaces = self._context.namespaces
        inventories = [inventory for name, inventory in self._inventories.items() if name != NODES]
        scopes = [inventory.config.scope for inventory in inventories]
        restriction = restriction_of(self._context.membership.obj, lambda _cluster: ())
        known = [dict(informer.values) for informer in namespaces.informers]
        inputs = scopes, restriction, dict(self._context.quotas), known
        if inputs == self._checked:
            return _ROUND_SECONDS
        found: list[RawMemberNamespace] = []
        for name, labels in sorted(namespaces.active()):
            found += self._findings(name, labels, inventories)
            await asyncio.sleep(0)  # Admission reviews must not wait while every quota is matched.
        found = [finding for finding in found if not _is_unrelated(finding, restriction)]
        ranked = [finding for reason in NamespaceReason for finding in found if finding["reason"] == reason]
        self._status.namespaces = ranked[:MAX_LISTED]
        self._status.conditions[NAMESPACES_MATCH] = _condition(found)
        self._checked = inputs
        return _ROUND_SECONDS

    def _findings(self, name: str, labels: Labels, inventories: Sequence[Inventory]) -> Iterator[RawMemberNamespace]:
        context = self._context
        on_hub = context.namespaces.on_hub(name)

        def finding(reason: NamespaceReason) -> RawMemberNamespace:
            return {"name": name, "chargedTo": context.namespaces.charged_to(name), "reason": reason.value}

        def for_missed_quotas(reason: NamespaceReason) -> Iterator[RawMemberNamespace]:
            for quota in self._missed_quotas(labels, on_hub.labels if on_hub else {NAME_LABEL: name}):
                yield {**finding(reason), "quotaRef": {"namespace": quota.namespace, "name": quota.name}}

        active = [
            inventory for inventory in inventories if inventory.config.scope.selects(name, labels, has_claim=False)
        ]
        idle = [inventory.config.scope for inventory in inventories if inventory not in active]
        if on_hub and any(scope.selects(name, on_hub.labels, has_claim=False) for scope in idle):
            yield finding(NamespaceReason.NOT_METERED)
        elif idle and not active and name not in context.settings.excluded_namespaces:
            yield from for_missed_quotas(NamespaceReason.NOT_METERED)
        if not active:
            return
        if on_hub is None or on_hub.is_terminating:
            yield finding(NamespaceReason.TERMINATING if on_hub else NamespaceReason.MISSING)
            return
        policy = labels.get(FAILURE_POLICY_LABEL)
        needs_label = any(inventory.config.meter["spec"].get("failurePolicy") != IGNORE for inventory in active)
        if policy == IGNORE:
            yield finding(NamespaceReason.FAILS_OPEN)
        elif needs_label and policy != FAIL and on_hub.labels.get(FAILURE_POLICY_LABEL) == IGNORE:
            yield finding(NamespaceReason.FAILS_OPEN_ONLY_ON_HUB)
        yield from for_missed_quotas(NamespaceReason.LABELS_DIFFER)

    def _missed_quotas(self, labels: Labels, hub_labels: Labels) -> Iterator[Key]:
        """Yields the quotas that would only select the hub's namespace if it also had the member's labels."""
        context = self._context
        added = {key: value for key, value in labels.items() if key not in (NAME_LABEL, CHARGE_TO)}
        combined = {**hub_labels, **added}
        for quota in sorted(context.quotas) if combined != hub_labels else ():
            if context.quota_selects(quota, combined) and not context.quota_selects(quota, hub_labels):
                yield quota


def _is_unrelated(finding: RawMemberNamespace, restriction: Set[str]) -> bool:
    """Reports whether a namespace is rightly unmetered, because the member may not charge its namesake on the hub."""
    is_forbidden = bool(restriction) and finding["chargedTo"] not in restriction
    return is_forbidden and finding["reason"] == NamespaceReason.NOT_METERED and "quotaRef" not in finding


def _condition(found: Sequence[RawMemberNamespace]) -> Readiness:
    messages = {
        reason.value: template.format(some_names(names))
        for reason, template in _MISTAKES.items()
        if (names := {finding["name"] for finding in found if finding["reason"] == reason})
    }
    if not messages:
        return Readiness(True, "AsExpected", "no metered namespace is known to differ from its namespace on the hub")
    return Readiness(False, next(iter(messages)), "; ".join(messages.values()))
