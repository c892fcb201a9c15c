"""Builds budgets and claims for a `QuotaSimulator`, and reads and repairs its spending."""

from admission.charged_kinds import CHARGED_KINDS
from admission.quota.model.spending import Spending, millis_of, spending_of
from admission.quota.model.view_cache import ViewCache
from admission.quota.recount import Recount
from admission.quota.write_rules.repair_change import LedgerRepair
from apis.garden.storage_keys import idle_spending_key
from apis.meta.values import Object
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_claim, a_quota


def budgeted(hours: str = "10", period: str = "Once", *, name: str = "quota", scope: str = "secret") -> Object:
    quota = a_quota(name=name, scope=scope)
    quota["spec"]["budget"] = {"metrics": {"cpu": hours}, "period": period}
    return quota


def cpus(amount: int, name: str = "claim", namespace: str = "garden-dev") -> Object:
    return a_claim(name, {"cpu": str(amount)}, namespace=namespace)


def spending_in(simulator: QuotaSimulator, key: str) -> Spending:
    record = simulator.records.get(key) or simulator.records[idle_spending_key(key)]
    spending = spending_of(record.header)
    assert spending is not None
    return spending.advanced(millis_of(simulator.now))


def resync(simulator: QuotaSimulator) -> list[bool]:
    """Repairs until nothing is found. Returns for each finding whether it was drift."""
    drift: list[bool] = []
    for _ in range(5):
        recount = Recount(CHARGED_KINDS, ViewCache())
        recount.add(simulator.records.values())
        for finding in filter(None, list(recount.findings())):
            drift.append(finding.drift)
            simulator.commit(LedgerRepair(finding))
    return drift
