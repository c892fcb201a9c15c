"""Limits the number of claims in a namespace.

Every replica keeps all claims in memory, and a meter creates one for each object. Quota limits alone don't
bound their number: a gated pod has a claim, but doesn't count against a limit on
`pods` or on any resource.

An administrator can override the maximum for some namespaces, by setting a limit on `quotaclaims` in a
top-level quota. A department admin can't, because a child quota can only add restrictions. Like quota limits,
the maximum doesn't apply when the meter reports an object that already exists. Such an object
is always charged.
"""

from collections.abc import Iterable
from typing import Final

from admission.quota.ledgers.quota_account import QuotaAccount
from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.metric_names import CLAIM_COUNT
from apis.garden.v1beta1.quotas.quota_fields import DEFAULT_WARN_AT_PERCENT
from apis.garden.v1beta1.quotas.refusal_causes import WORTH_A_RETRY, ExceededLimit, exceeded_claim_bound
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import ZERO
from apis.meta.values import valueclass

_ADVICE: Final = (
    "delete objects that you no longer need, such as gated pods, or ask an administrator to set a higher limit for "
    f"{CLAIM_COUNT} in a top-level quota"
)


@valueclass
class ClaimCount:
    """The number of claims that a request adds, that its namespace already has, and that it may have."""

    added: int
    existing: int
    maximum: int

    @property
    def is_too_high(self) -> bool:
        return self.existing + self.added > self.maximum

    def shortage(self) -> ExceededLimit:
        return exceeded_claim_bound(self.added, self.existing, self.maximum)

    def objection(self) -> str:
        return f"{WORTH_A_RETRY} {self._describe('would have')}"

    def warning(self) -> str:
        return self._describe("has")

    def _describe(self, verb: str) -> str:
        return (
            f"the namespace {verb} {self.existing + self.added} QuotaClaims, one for each metered object, "
            f"and may have at most {self.maximum}: {_ADVICE}"
        )


def near_claim_bound(added: Usage, own: Usage, accounts: Iterable[QuotaAccount], max_claims: int) -> ClaimCount | None:
    """Returns the count of claims if a request takes it to 80% of `max_claims` or more, and None otherwise.

    `added` is the usage that the request adds, and `own` is the namespace's current usage. A `max_claims` of
    0 allows any number.
    """
    count = own.get(CLAIM_COUNT, ZERO) // NANOS
    # A QuotaReview can add many claims at once.
    more = added.get(CLAIM_COUNT, ZERO) // NANOS
    if more <= 0 or not max_claims or (count + more) * 100 < DEFAULT_WARN_AT_PERCENT * max_claims:
        return None
    top_level = (account.quota for account in accounts if account.quota.parent is None)
    if any(limit.metric == CLAIM_COUNT for quota in top_level for limit in quota.limits):
        return None
    return ClaimCount(more, count, max_claims)
