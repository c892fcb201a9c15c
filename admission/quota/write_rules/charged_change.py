"""Admits changes to charged objects.

It computes how the usage changes, checks that difference against the quotas, and adds it to the ledgers.
Creating an object adds its full cost. Updating it adds the difference between the new cost and the stored
charge. Removing it releases the stored charge.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import field, replace
from functools import partial
from typing import Final

from admission.interface import ObjectWrite
from admission.quota.charged_kind import ChargedKind, Cost
from admission.quota.dependencies import NO_KEYS, RequiredKeys
from admission.quota.history.refusal_records import Excess
from admission.quota.ledgers.balances import Balances
from admission.quota.ledgers.quota_account import QuotaAccount
from admission.quota.model.refusal import refusal
from admission.quota.model.usage import Usage, decode, difference, without_adjustments
from admission.quota.model.view_cache import ViewCache
from admission.quota.write_rules.change import ObjectChange
from admission.quota.write_rules.charge_path import ChargePath
from admission.quota.write_rules.claim_bound import ClaimCount, near_claim_bound
from admission.quota.write_rules.metric_bounds import REPORTED_BY_TENANT, too_many_metrics
from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.quotas.refusal_causes import Shortage
from apis.meta import errors, field_errors
from apis.meta.errors import StatusError
from apis.meta.storage.record import NO_HEADER
from apis.meta.storage.transaction import Snapshot
from apis.meta.types.units import ZERO
from apis.meta.values import Object, valueclass

CHECKED_BINDINGS: Final = "checked bindings"
"""A key in `Attributes.relied_on`. Its value is the set of uids of the bindings whose secrets a plugin has checked."""

_BINDING_KINDS = {plural: kind for kind, plural in BINDING_PLURALS.items()}


@valueclass
class Judgement:
    """The result of checking an API request against the quotas.

    `cost` is None if no cost was computed. `asked` is the increase that is checked against the limits, and
    `added` is the difference that is added to the ledgers.

    `refusal` is a function that builds the error, or None if the request is allowed. The exceeded limits and
    budgets are listed in `refused` if their quota denies requests, and in `tolerated` if it only warns.
    `prolonged` is the usage that is only checked against budgets. `claims` is only set if the number of the
    namespace's claims is near or above its maximum.
    """

    cost: Cost | None
    accounts: Sequence[QuotaAccount]
    asked: Usage
    added: Usage
    refusal: Callable[[], StatusError] | None = None
    tolerated: Sequence[Shortage] = ()
    refused: Sequence[Shortage] = ()
    prolonged: Usage = field(default_factory=dict)
    claims: ClaimCount | None = None

    def warnings(self) -> list[str]:
        texts = [account.service_warning(self.asked, self.prolonged) for account in self.accounts]
        texts += (account.warn(self.asked, self.tolerated) for account in self.accounts)
        if self.claims:
            texts.append(self.claims.warning())
        return [text for text in texts if text]


class ChargedChange(ObjectChange):
    """Creates, updates or removes an object of a charged kind.

    If the kind reports that an update needs no check, the update affects no ledger, and no quota can refuse
    it.
    """

    goes_alone = False

    def __init__(self, write: ObjectWrite, kind: ChargedKind, views: ViewCache) -> None:
        super().__init__(write)
        attributes = write.attributes
        obj = write.attributes.obj
        self._kind = kind
        self._bindings = kind.bindings(attributes.old if attributes.obj is None else attributes.obj)
        reads = frozenset[str]() if obj is None else kind.reads(obj)
        creates = self._old is None
        self.path = ChargePath(attributes.namespace, self._bindings, reads, views, creates=creates)
        self.uses_ledgers = obj is None or self._needs_check(obj)
        self.is_provisional = obj is not None and kind.is_provisional(attributes, obj)
        self._excess: Excess | None = None
        self._refusal: StatusError | None = None

    def required_keys(self, known: Mapping[str, Snapshot], /) -> RequiredKeys:
        return self.path.required_keys(known) if self.uses_ledgers else NO_KEYS

    def apply(self, balances: Balances, *, enter: bool) -> None:
        self.warnings = ()
        self._excess = None
        self._refusal = None
        if not self.uses_ledgers or (self._obj is None and not enter):
            super().apply(balances, enter=enter)
            return
        balances.read(self.key)
        judgement = self.judge(balances)
        self._excess = self._excess_of(judgement, balances)
        if judgement.refusal is not None:
            self._refusal = judgement.refusal()
            raise self._refusal
        self.warnings = judgement.warnings()
        if enter:
            count = (self._obj is not None) - (self._old is not None)
            self.path.charge(balances, judgement.added, count=count)
            header = NO_HEADER if judgement.cost is None else judgement.cost.header
            ledger = balances.namespace_ledger(self.path.namespace)
            self._store(balances, ledger.replace_items(self._header, header))

    def excess(self, outcome: StatusError | None) -> Excess | None:
        """Returns the limits and budgets that the request exceeded in its last evaluation.

        The caller adds them to the refusal log.

        `outcome` is the request's error, or None if it succeeded. Returns None if nothing was exceeded, or if
        the request later failed for an unrelated reason.
        """
        return self._excess if outcome is self._refusal else None

    def _excess_of(self, judgement: Judgement, balances: Balances) -> Excess | None:
        refused = judgement.refused
        if judgement.claims and judgement.claims.is_too_high:
            refused = [*refused, judgement.claims.shortage()]
        if not (judgement.tolerated if judgement.refusal is None else refused):
            return None
        selection = balances.namespace_ledger(self.path.namespace).selection
        quotas = [account.quota for account in judgement.accounts]
        uid = selection.uid if selection is not None else ""
        return Excess(refused, judgement.tolerated, quotas, uid)

    def judge(self, balances: Balances, variant: Object | None = None) -> Judgement:
        """Checks the request against the quotas without changing the balances.

        If `variant` is given, it is checked instead of the request's object. It must have the same bindings,
        and its cost must depend on the same keys. Raises StatusError if a binding is missing or the object's
        cost cannot be computed.
        """
        obj = variant or self._obj
        stored = decode(self._header.charge)
        if obj is None:
            return Judgement(None, self.path.accounts(balances), {}, difference({}, stored))
        if not (self.uses_ledgers if variant is None else self._needs_check(variant)):
            return Judgement(None, self.path.accounts(balances), {}, {})
        self._check_bindings(balances)
        cost = self._kind.cost(self._attributes, obj, self._header, balances.read)
        charge = decode(cost.header.charge)
        added = difference(charge, stored)
        prolonged = self._kind.prolonged(self._attributes, obj, charge)
        asked = without_adjustments(added)
        asked |= {metric: max(nanos, added.get(metric, ZERO)) for metric, nanos in cost.must_fit.items()}
        accounts = self.path.accounts(balances)
        if cost.for_service:
            accounts = [replace(account, for_service=True) for account in accounts]
        objections = self._kind.objections(self._attributes, obj, cost, accounts)
        own = balances.namespace_ledger(self.path.namespace).used
        refuse = None
        claims = None
        refused: list[Shortage] = []
        needs_quota = not cost.exempt and max(asked.values(), default=0) > 0
        if why := self._blocked(balances, cost, needs_quota=needs_quota):
            refuse = partial(self._attributes.forbidden, why)
        elif not cost.exempt:
            refused = [shortage for account in accounts for shortage in account.refuse(asked, prolonged)]
            objections = [*objections, *too_many_metrics(added, own, accounts)]
            claims = near_claim_bound(added, own, accounts, balances.dependencies.max_claims)
            claim_bound = claims.objection() if claims and claims.is_too_high else ""
            if refused or objections or claim_bound:
                notes = field_errors.describe_defaults(self._attributes.defaulted)
                refuse = partial(refusal, self._attributes, refused, [*objections, *notes], claim_bound)
        elif REPORTED_BY_TENANT in self._attributes.relied_on and (
            crowded := list(too_many_metrics(added, own, accounts))
        ):
            refuse = partial(refusal, self._attributes, refused, crowded)
        elif prolonged and (
            refused := [exceeded for account in accounts for exceeded in account.refuse({}, prolonged)]
        ):
            refuse = partial(refusal, self._attributes, refused)
        checked = {} if cost.exempt else asked
        tolerated = [found for account in accounts for found in account.tolerate(checked, prolonged)]
        return Judgement(cost, accounts, asked, added, refuse, tolerated, refused, prolonged, claims)

    def _needs_check(self, obj: Object) -> bool:
        return self._old is None or self._kind.needs_check(self._attributes, obj)

    def _check_bindings(self, balances: Balances) -> None:
        for key in self._bindings:
            binding = balances.binding(key)
            plural, namespace, name = split_object_key(key)
            if binding is None:
                path = self._kind.binding_field
                kind = _BINDING_KINDS[plural]
                cause = field_errors.object_not_found(path, kind, name, namespace)
                raise self._attributes.invalid(cause)
            checked = self._attributes.relied_on.get(CHECKED_BINDINGS)
            if binding.allows_missing and isinstance(checked, set) and binding.uid not in checked:
                raise errors.timeout(
                    "the secret binding was created while the request was being processed; nothing was stored", 1
                )

    def _blocked(self, balances: Balances, cost: Cost, *, needs_quota: bool) -> str:
        """Checks for problems that block the request regardless of limits.

        One example is a binding that is being deleted.

        Returns the message for the refusal, or an empty string if there is no such problem.
        """
        for key in self._bindings:
            binding = balances.binding(key)
            why = balances.targets(key).fault
            if needs_quota and binding and binding.terminating and not cost.is_contained:
                why = "is being deleted, so usage cannot increase"
            if why:
                return f"its secret binding {split_object_key(key)[2]} {why}"
        return self.path.excess(balances) if needs_quota else ""
