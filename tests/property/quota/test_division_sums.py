"""The sums of a divided quota equal what its children's ledgers would admit."""

from hypothesis import given
from hypothesis import strategies as st

from admission.quota.model.division_sums import Share, division_sums
from admission.quota.model.usage import QuotaLimit
from admission.quota.model.views import quota_view
from apis.meta.types.quantity import NANOS
from tests.helpers.objects.builders import a_quota

NAMESPACES = ("ann", "bob", "eve")
amounts = st.dictionaries(st.sampled_from(("cpu", "gpu")), st.integers(0, 9).map(str))


@st.composite
def shares(draw: st.DrawFn, scopes: tuple[str, ...] = ("shared", "project")) -> Share:
    quota = a_quota(scope=draw(st.sampled_from(scopes)), metrics={}, selects={})
    quota["spec"]["metrics"] = draw(amounts)
    if budget := draw(amounts):
        period = draw(st.sampled_from(("Month", "Once")))
        quota["spec"]["budget"] = {"metrics": budget, "period": period}
    grants = {
        f"{namespace}/more": {"metrics": draw(amounts), "budget": draw(amounts), "days": 0}
        for namespace in draw(st.sets(st.sampled_from(NAMESPACES)))
    }
    return Share(quota_view("key", quota), draw(st.sets(st.sampled_from(NAMESPACES))), grants)


def admitted(share: Share, metric: str, period: str | None) -> int:
    """Adds up the limit of each of the quota's ledgers: one in total, or one for each namespace."""
    quota = share.quota
    limits: tuple[QuotaLimit[int], ...] = quota.limits
    if period:
        limits = quota.budget.limits if quota.budget and quota.budget.period == period else ()
    prefixes = [""] if quota.scope == "shared" else share.namespaces
    total = 0
    for limit in limits:
        for prefix in prefixes if limit.metric == metric else ():
            total += limit.nanos
            for request, grant in share.grants.items():
                if request.startswith(prefix):
                    total += int(grant["budget" if period else "metrics"].get(metric, 0)) * NANOS
    return total


@given(shares(("shared",)), st.lists(shares(), max_size=4))
def test_the_sums_are_what_the_ledgers_would_admit(parent: Share, children: list[Share]) -> None:
    sums = division_sums(parent, children)

    budgets = parent.quota.budget.limits if parent.quota.budget else ()
    assert [amount.declared for amount in sums] == [*parent.quota.limits, *budgets]
    for amount in sums:
        own = admitted(parent, amount.declared.metric, amount.period)
        given_away = sum(admitted(child, amount.declared.metric, amount.period) for child in children)
        assert (amount.total, amount.given) == (own, given_away)
        assert amount.overcommitted == max(0, given_away - own)
