"""Limits the number of claims in a namespace.

Every replica keeps all claims in memory, and a meter creates one for each object. Quota limits alone don't
bound their number: a gated pod has a claim, but doesn't count against a limit on
`pods` or on any resource.

An administrator can override the maximum for some namespaces, by setting a limit on `quotaclaims` in a
top-level quota. A department admin can't, because a child quota can only add restrictions. Like quota limits,
the maximum doesn't apply when the meter reports an object that already exists. Such an object
is always charged.
"""

from collections.abc import Iterable, Iterator

from admission.quota.ledgers.quota_account import QuotaAccount
from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.metric_names import CLAIM_COUNT
from apis.garden.v1beta1.quotas.refusal_causes import WORTH_A_RETRY
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import ZERO


def too_many_claims(added: Usage, own: Usage, accounts: Iterable[QuotaAccount], max_claims: int) -> Iterator[str]:
    """Yields a refusal message if a request would give the namespace more than `max_claims` claims.

    `added` is the usage that the request adds, and `own` is the namespace's current usage. A `max_claims` of
    0 allows any number.
    """
    count = own.get(CLAIM_COUNT, ZERO) // NANOS
    # A QuotaReview can add many claims at once.
    more = added.get(CLAIM_COUNT, ZERO) // NANOS
    if more <= 0 or not max_claims or count + more <= max_claims:
        return
    top_level = (account.quota for account in accounts if account.quota.parent is None)
    if not any(limit.metric == CLAIM_COUNT for quota in top_level for limit in quota.limits):
        yield (
            f"{WORTH_A_RETRY} the namespace has {count} QuotaClaims, one for each metered object, and may have at most "
            f"{max_claims}: delete objects such as gated pods, or ask an administrator to set "
            f"a higher limit for {CLAIM_COUNT} in a top-level quota"
        )
