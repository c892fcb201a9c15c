"""The accounts of one shoot: finds the ledgers that it is charged on, and enters differences in them."""

from collections.abc import Iterable, Mapping

from admission.quota.balances import Balances, QuotaAccount
from admission.quota.charge_targets import ChargeTargets
from admission.quota.dependencies import RequiredKeys
from admission.quota.usage import Usage
from admission.quota.view_cache import ViewCache
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.shoot import DEFAULT_BINDING_KIND
from apis.meta.values import Object
from apis.transactions.keys import object_key
from apis.transactions.record import Record
from apis.transactions.transaction import Snapshot


def binding_key_of(shoot: Object) -> str:
    """The key of the binding that a shoot names, in the shoot's own namespace.

    Raises LookupError for a stored shoot of an unknown form, where `shoot.binding_of` returns
    nothing: charges must not be guessed.
    """
    ref = shoot["spec"]["cloud"]["secretBindingRef"]
    plural = BINDING_PLURALS[ref.get("kind") or DEFAULT_BINDING_KIND]
    return object_key(plural, shoot["metadata"]["namespace"], ref["name"])


class ChargedShoot:
    """What the changes of shoots have in common, whether a client or a controller makes them."""

    goes_alone = False

    def __init__(self, shoot: Object, views: ViewCache) -> None:
        self._binding = binding_key_of(shoot)
        self._profile = object_key("cloudprofiles", "", shoot["spec"]["cloud"]["profile"])
        self._views = views
        self._planned: tuple[Record, RequiredKeys] | None = None
        """The required keys, and the binding's record from which they follow."""

    def account_keys(
        self, known: Mapping[str, Snapshot], *, is_priced: bool = True
    ) -> RequiredKeys:
        """`is_priced`: the shoot's profile is needed, too."""
        binding = known.get(self._binding)
        if binding is None:
            return RequiredKeys(missing=frozenset((self._binding,)))
        if self._planned is not None and self._planned[0] is binding.record:
            return self._planned[1]
        profile = frozenset((self._profile,)) if is_priced else frozenset()
        if binding.record is None:
            return RequiredKeys(shared=profile | {self._binding})
        found = self._views.charge_targets(binding.record, known)
        if not isinstance(found, ChargeTargets):
            return RequiredKeys(missing=found)
        keys = RequiredKeys(found.exclusive, found.shared | profile)
        if len(found.targets) == len(self._views.binding(binding.record).quotas):
            self._planned = (binding.record, keys)
        return keys

    def _open(self, balances: Balances) -> tuple[ChargeTargets, list[QuotaAccount]]:
        """Raises ValueError if the stored binding or one of its quotas is gone."""
        opened = balances.accounts.get(self._binding)
        if opened is None:
            opened = balances.accounts[self._binding] = self._open_anew(balances)
        return opened

    def _open_anew(self, balances: Balances) -> tuple[ChargeTargets, list[QuotaAccount]]:
        binding = balances.snapshots.get(self._binding)
        if binding is None or binding.record is None:
            raise ValueError(f"binding of a stored shoot is gone: {self._binding}")
        targets = self._views.charge_targets(binding.record, balances.snapshots)
        if not isinstance(targets, ChargeTargets):
            raise ValueError(f"quotas of a stored binding are unknown: {self._binding}")  # noqa: TRY004 -- as above
        for key in targets.shared:
            balances.read(key)
        accounts = []
        for target in targets.targets:
            quota = balances.quota(target.quota)
            if quota is None:
                raise ValueError(f"quota of a stored binding is gone: {target.quota}")
            accounts.append(balances.account(quota, target))
        return targets, accounts

    @staticmethod
    def _enter(
        balances: Balances,
        targets: ChargeTargets,
        accounts: Iterable[QuotaAccount],
        delta: Usage,
        *,
        count: int,
    ) -> None:
        """Add `delta` to every ledger, and `count` to the binding's number of shoots."""
        binding = balances.count_ledger(targets.ledger)
        binding.count += count
        if binding.count < 0:
            raise ValueError(f"ledger {targets.ledger} would fall below zero")
        binding.touched = binding.touched or bool(count)
        balances.post([binding], delta)
        for account in accounts:
            balances.post(account.ledgers, delta)
