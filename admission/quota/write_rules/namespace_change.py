"""Changes the set of quotas that select a namespace, and moves the namespace's usage between those quotas.

`admission.quota.model.selection` explains the design.
"""

from collections.abc import Mapping

from admission.quota.dependencies import RequiredKeys
from admission.quota.ledgers.balances import Balances
from admission.quota.ledgers.base import NamespaceLedger
from admission.quota.model.selection import Resolution, Selection
from admission.quota.model.usage import add, difference
from apis.garden.storage_keys import SELECTORS, namespace_ledger_key, retired_spending_key
from apis.meta.storage.transaction import Snapshot


def resolution_keys(resolution: Resolution) -> RequiredKeys:
    """Returns the storage keys that must be locked to call `resolve` with this resolution."""
    new = resolution.selection
    old = resolution.replaces or new
    staying = resolution.replaces.identities if resolution.replaces is not None else ()
    retired = {
        retired_spending_key(target.usage)
        for quota, target in new.targets.items()
        if quota.identity not in staying and not target.has_total
    }
    exclusive = old.exclusive | new.exclusive | retired
    return RequiredKeys(exclusive, old.shared | new.shared | {SELECTORS})


def resolve(balances: Balances, resolution: Resolution) -> bool:
    """Updates the list of quotas that select a namespace.

    It also moves the namespace's usage from the old quotas to the new ones.

    Returns False and changes nothing if `resolution` is outdated.
    The update doesn't cause a transaction by itself. It is only stored if the batch writes something else
    too, or if the caller marks the ledger as `touched`.
    """
    ledger = balances.namespace_ledger(resolution.selection.namespace)
    if ledger.selection != resolution.replaces or not resolution.holds_at(balances.read(SELECTORS), balances.selectors):
        return False
    _move(balances, ledger, resolution.selection)
    return True


def _move(balances: Balances, ledger: NamespaceLedger, new: Selection) -> None:
    old = ledger.selection or Selection(new.namespace)
    for selection, staying, delta in (
        (old, new.identities, difference({}, ledger.used)),
        (new, old.identities, ledger.used),
    ):
        for quota in selection.quotas:
            if quota.identity in staying:
                continue
            account = balances.selected_account(selection, quota)
            if account is None:
                balances.discard_usage(selection.targets[quota])
            elif delta or account.usage.is_retired:
                for changed in account.ledgers:
                    add(changed.used, delta)
                    changed.prepared = True
    ledger.selection = new
    ledger.prepared = True


class NamespaceChange:
    """A change that stores which quotas select a namespace. The leader has computed that list.

    Afterwards, `applied` tells whether it took effect. It is false if the list was already outdated.
    """

    goes_alone = False
    size_bytes = 0

    def __init__(self, resolution: Resolution) -> None:
        self.key = namespace_ledger_key(resolution.selection.namespace)
        self.applied = False
        self._resolution = resolution

    def required_keys(self, _known: Mapping[str, Snapshot], /) -> RequiredKeys:
        return resolution_keys(self._resolution)

    def apply(self, balances: Balances, *, enter: bool) -> None:
        selection = self._resolution.selection
        self.applied = enter and resolve(balances, self._resolution)
        if self.applied and selection != self._resolution.replaces:
            balances.namespace_ledger(selection.namespace).touched = True


class NamespaceRemoval:
    """A change that removes a namespace's ledger if it is no longer needed.

    That is the case when nothing is charged in the namespace, and all its days have been moved to the
    history. Removing it is always safe, because the next request in the namespace looks up its quotas again.
    """

    goes_alone = False
    size_bytes = 0

    def __init__(self, stored: Selection) -> None:
        self.key = namespace_ledger_key(stored.namespace)
        self.applied = False
        self._stored = stored

    def required_keys(self, _known: Mapping[str, Snapshot], /) -> RequiredKeys:
        return RequiredKeys(self._stored.exclusive, self._stored.shared)

    def apply(self, balances: Balances, *, enter: bool) -> None:
        ledger = balances.namespace_ledger(self._stored.namespace)
        is_empty = not ledger.count and ledger.books.is_empty
        self.applied = enter and is_empty and ledger.selection == self._stored
        if self.applied:
            _move(balances, ledger, Selection(self._stored.namespace))
            # A later request in this batch must not mistake the empty selection for the namespace's real one.
            ledger.selection = None
            ledger.touched = True
