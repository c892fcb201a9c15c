"""What counts as an increase, and what a refusal says."""

from dataclasses import replace

import pytest

from admission.claims import ClaimKind
from admission.quota.charged_kind import Cost
from admission.quota.write_rules.charge_path import ChargePath
from admission.quota.write_rules.charged_change import Judgement, Reasons
from apis.meta.errors import StatusError
from apis.meta.storage.record import NO_HEADER
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_binding, a_claim, a_quota
from tests.helpers.objects.prices import nanos


@pytest.fixture
def full() -> QuotaSimulator:
    """A quota whose limit for CPUs is used up."""
    simulator = QuotaSimulator()
    for obj in (a_quota(metrics={"cpu": "2"}), a_binding(quotas=["quota"]), a_claim("first", {"cpu": "2"})):
        simulator.put(obj)
    return simulator


def test_the_smallest_amount_is_an_increase(full: QuotaSimulator) -> None:
    with pytest.raises(StatusError, match="exceeded quota"):
        full.put(a_claim("second", {"cpu": "1n"}))


def test_a_metric_that_would_only_shrink_at_new_prices_is_no_increase(full: QuotaSimulator, monkeypatch) -> None:
    monkeypatch.setattr(ChargePath, "too_many_quotas", lambda *_: "nothing may increase")
    cost = ClaimKind.cost
    monkeypatch.setattr(ClaimKind, "cost", lambda *arguments: replace(cost(*arguments), must_fit=nanos({"gpu": -1})))

    full.put(a_claim("first", {"cpu": "1"}))


@pytest.mark.parametrize("is_exempt", [False, True])
def test_a_refusal_only_blames_defaults_if_the_size_was_checked(full: QuotaSimulator, is_exempt: bool) -> None:
    claim = a_claim("second")
    attributes = full.write(full.key_of(claim), claim).attributes
    attributes.defaulted["spec.size"] = "ShootLimitRange small"
    reasons = Reasons(obstacle=None, shortages=(), objections=(), too_many_metrics=["too many"], too_many_claims=None)
    judgement = Judgement(accounts=(), cost=Cost(NO_HEADER, must_fit={}, exempt=is_exempt), refusal=reasons)

    error = judgement.error(attributes, full.dependencies)

    assert error is not None
    assert ("spec.size is the default of ShootLimitRange small" in error.message) != is_exempt
