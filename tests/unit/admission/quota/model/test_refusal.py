"""Which limits a request exceeds, and how the refusal says so."""

from admission.attributes import CreateAttributes
from admission.quota.model.refusal import exceeded, refusal
from admission.quota.model.usage import limits_of
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.register import SHOOT
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import Nanos
from apis.meta.user import ANONYMOUS

QUOTA = QuotaRef("trial", "share")
GIB = 2**30 * NANOS


def creating() -> CreateAttributes:
    return CreateAttributes(SHOOT, "garden-blue", "first", ANONYMOUS, {})


def test_a_limit_may_be_reached_exactly() -> None:
    assert exceeded(QUOTA, limits_of({"cpu": "20"}), {"cpu": 18 * NANOS}, {"cpu": 2 * NANOS}) == []


def test_one_nano_above_a_limit_is_too_much() -> None:
    [metric] = exceeded(QUOTA, limits_of({"cpu": "20"}), {"cpu": 18 * NANOS}, {"cpu": Nanos(2 * NANOS + 1)})

    assert (metric.requested, metric.used) == (2 * NANOS + 1, 18 * NANOS)


def test_a_metric_that_is_over_its_limit_may_shrink_or_stay() -> None:
    limits = limits_of({"cpu": "1", "memory": "1Gi"})

    assert exceeded(QUOTA, limits, {"cpu": 9 * NANOS, "memory": 9 * GIB}, {"cpu": -NANOS}) == []


def test_a_metric_that_the_quota_does_not_name_is_unlimited() -> None:
    assert exceeded(QUOTA, limits_of({"cpu": "1"}), {}, {"memory": Nanos(10**30)}) == []


def test_a_refusal_names_every_quota_and_metric_with_a_cause_for_each() -> None:
    used = {"cpu": 8 * NANOS, "memory": 15 * GIB}
    asked = {"cpu": 16 * NANOS, "memory": 10 * GIB, "loadbalancer": NANOS}
    total = exceeded(
        QuotaRef("trial", "total"), limits_of({"cpus": "20", "memory": "20Gi", "loadbalancers": "1"}), used, asked
    )
    share = exceeded(QuotaRef("trial", "share"), limits_of({"cpu": "10", "memory": "12Gi"}), {}, asked)

    error = refusal(creating(), [*total, *share])

    assert error.message == (
        'shoots.garden.sapcloud.io "first" is forbidden: '
        "exceeded quota: share, requested: cpu=16, used: cpu=0, limited: cpu=10; "
        "exceeded quota: total, requested: cpus=16,memory=10Gi, used: cpus=8,memory=15Gi, "
        "limited: cpus=20,memory=20Gi (quotas trial/share, trial/total); "
        "to get more, ask the owner of share, and ask the owner of total"
    )
    assert (error.details or {})["causes"] == [
        {"reason": "QuotaExceeded", "field": "trial/share[cpu]", "message": "requested=16,used=0,limited=10"},
        {"reason": "QuotaExceeded", "field": "trial/total[cpus]", "message": "requested=16,used=8,limited=20"},
        {"reason": "QuotaExceeded", "field": "trial/total[memory]", "message": "requested=10Gi,used=15Gi,limited=20Gi"},
    ]
