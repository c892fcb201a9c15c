"""Answers a QuotaReview that asks whether given amounts (`spec.metrics`) would fit within the quotas.

It checks the amounts with the same code that checks a new claim. The kubectl plugin and the web UI send such
a review instead of comparing amounts with limits themselves. That way, they can't overlook a reason for
refusal, such as a spent budget. Admission plugins aren't run, because the amounts could belong to objects of
any kind.
"""

from admission.attributes import Attributes, CreateAttributes
from admission.claims import ClaimKind
from admission.interface import ObjectWrite
from admission.quota.charged_kind import Cost, Read
from admission.shoots.reviewer import ShootReviewer, quota_figures
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.common.omitted_resources import declared_omitted
from apis.garden.v1beta1.metering.quotaclaim import MAX_AMOUNT, QUOTA_CLAIM, charged_of
from apis.meta.storage.record import Header
from apis.meta.types.quantity import NANOS, nanos_of
from apis.meta.values import Object
from quotaapi.quotaserver.computed.shoot_review import review_status

_UNUSED_NAME = "~review"
"""The name of the imaginary claim that is reviewed. No real claim can have it, so it always counts as new."""


class _AmountsKind(ClaimKind):
    """Makes the quota check treat a review like a claim for exactly the given amounts.

    A real claim would also add 1 to the metric `quotaclaims`, which is the number of claims.
    A review doesn't. An amount that is too large for a claim counts as the largest one, as it does in the meter.
    """

    def cost(self, _attributes: Attributes, claim: Object, _stored: Header, _read: Read) -> Cost:
        metrics = {
            name: text if nanos_of(text) <= MAX_AMOUNT * NANOS else str(MAX_AMOUNT)
            for name, text in claim["spec"]["metrics"].items()
        }
        charge = charged_of({"spec": {"metrics": metrics}})
        return Cost(Header(charge=charge), {}, exempt=False, omitted=declared_omitted(claim, None))


async def review_amounts(reviewer: ShootReviewer, review: CreateAttributes) -> Object:
    """Checks a valid QuotaReview against the quotas, and returns its status.

    Raises StatusError or an error from the storage layer if the check can't be completed.
    """
    key = object_key(QUOTA_CLAIM.plural, review.namespace, _UNUSED_NAME)
    reviewed = await reviewer.review(ObjectWrite(review, key, None), _AmountsKind())
    status = review_status(reviewed.refusal, reviewed.revision)
    if reviewed.judgement is not None:
        status["quotas"] = quota_figures(reviewed.judgement)
        if status["allowed"] and (warnings := reviewed.judgement.warnings()):
            status["warnings"] = warnings
    return status
