"""Finds out whether a Correction would stop running workloads by spending a budget."""

from typing import cast

from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.budget import WhenSpent, when_spent_of
from apis.garden.v1beta1.wire.quota import RawQuota
from apis.meta.values import Object
from quotaapi.console.client.calls import if_readable, path_of
from quotaapi.console.client.corrections import parse_effects
from quotaapi.console.model.limits import is_shared, when_spent_text
from quotaapi.console.readers.quota_reader import Asker


async def stop_warnings(asker: Asker, correction: Object) -> list[str]:
    """Returns a warning for each quota that would evict pods or delete clusters because of a Correction.

    `correction` is the result of a dry run. Raises KubeError.
    """
    budgets = parse_effects(correction).budgets
    spent = {change.quota for change in budgets if change.before < change.hard <= change.after}
    warnings = []
    for name in sorted(spent):
        response = await if_readable(asker.call("GET", path_of("quotas", *QuotaRef.parse(name)), None))
        if response is None:
            warnings.append(
                f"This correction uses up the budget of {name}. You can't read that quota, "
                "so ask its owner whether it then evicts pods or deletes clusters."
            )
        elif when_spent_of(quota := cast("RawQuota", response.body)) is not WhenSpent.DENY:
            where = "all of its namespaces" if is_shared(quota) else f"the namespace {correction['spec']['namespace']}"
            warnings.append(f"This correction uses up the budget of {name} for {where}. {when_spent_text(quota)}")
    return warnings
