"""QuotaClaim as a charged kind (`admission.quota.charged_kind`): exact quotas for anything, over HTTP.

A Shoot has to be priced. A claim states its own price, so it reads nothing, and the engine does the
rest: batches, all quotas or none, refusals, warnings, grants and resync.

**Requests and facts.** `spec.metrics` is a request, and may be refused. `status.observed` is a fact, and
refusing it would only make `used` wrong. The charge is the larger of the two, for each metric:

    write                                   the charge        checked against limits
    create, or spec grows beyond observed   grows             yes
    observed grows beyond spec              grows             no; the quota may then be over its limit
    the larger one shrinks, or a delete     shrinks           no
    only what it spends changes             stays             no
    a meter declares an increase            stays             only against budgets (`claim_increase`)
    anything else                           stays             no; no ledger is locked or written

So whoever reports what exists never has to coordinate with whoever asks: each writes its own field.

**Facts need a right of their own**, the verb `update` on `quotaclaims/status`
(`admission.plugins.claim_rights`). A create cannot carry a status. So that a fact can always be
recorded, a holder of that right can create a claim that asks for nothing even if the namespace or the
binding is being deleted, or the number of claims is at its limit. The same right protects the claims
that stand for the objects of a cluster, since deleting one would free what still exists.

**What a claim spends** of budgets is its charge, unless it stands for an object of a cluster. Then it spends
`status.running`, and so nothing until an observer has seen the object run. The rule depends on the spec since
a claim is created without a status, and only observers can set `spec.objectRef.cluster`.

**Names are open, and ledgers sum all of them**, so that a limit can be added without a recount. A
claim has at most 32 names, and `admission.quota.write_rules.metric_bounds` bounds those of a ledger.

**Expiration** is an ordinary delete by the leader (`quotaapi.controllers.claim_expiration`). A claim
is charged until it is gone, so exactness depends on no clock.
"""

from collections.abc import Sequence
from typing import Final

from admission.attributes import Attributes
from admission.quota.balances import QuotaAccount
from admission.quota.charged_kind import Cost, Read
from admission.quota.usage import Usage, adjustments, decode, encode
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.claim_increase import increased_metrics
from apis.garden.v1beta1.metric_names import CLAIM_COUNT
from apis.garden.v1beta1.quotaclaim import QUOTA_CLAIM, binding_of, charged_of, running_of
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS
from apis.meta.storage.record import Header
from apis.meta.types.quantity import NANOS
from apis.meta.values import Object

FOR_OBSERVATION: Final = "for observation"
"""A key in `Attributes.relied_on`: the new claim asks for nothing, and its author may write its status."""


class ClaimKind:
    """Charges a claim the larger of what is asked for and what is observed."""

    resource = QUOTA_CLAIM
    count_metric = CLAIM_COUNT
    binding_field = "spec.secretBindingRef.name"

    def bindings(self, claim: Object) -> tuple[str, ...]:
        if (ref := binding_of(claim)) is None:
            return ()
        kind, name = ref
        return (object_key(BINDING_PLURALS[kind], claim["metadata"]["namespace"], name),)

    def reads(self, _claim: Object) -> frozenset[str]:
        return frozenset()

    def needs_check(self, attributes: Attributes, claim: Object) -> bool:
        old = attributes.old
        if old is None or increased_metrics(claim, old):
            return True
        return any(of(claim) != of(old) for of in (charged_of, running_of))

    def cost(self, attributes: Attributes, claim: Object, _stored: Header, _read: Read) -> Cost:
        count = {CLAIM_COUNT: NANOS}
        charge = decode(charged_of(claim)) | count
        if (running := running_of(claim)) is not None:
            charge |= adjustments(charge, decode(running) | count if running else {})
        is_fact = bool(attributes.subresource) or FOR_OBSERVATION in attributes.relied_on
        return Cost(Header(charge=encode(charge)), {}, is_fact)

    def prolonged(self, attributes: Attributes, claim: Object, charge: Usage) -> Usage:
        # A later expiration doesn't count, because no quota limits the life of a claim.
        increased = increased_metrics(claim, attributes.old)
        return {metric: charge[metric] for metric in increased if metric in charge}

    def objections(
        self,
        _attributes: Attributes,
        _claim: Object,
        _cost: Cost,
        _accounts: Sequence[QuotaAccount],
    ) -> Sequence[str]:
        return ()


CLAIM_KIND: Final = ClaimKind()
