"""Changes of a namespace's selection: its sum moves between quotas.

`admission.quota.selection` explains the design.
"""

from collections.abc import Mapping

from admission.quota.balances import Balances
from admission.quota.dependencies import RequiredKeys
from admission.quota.ledgers import NamespaceLedger
from admission.quota.selection import Resolution, Selection
from admission.quota.usage import add, difference
from apis.garden.storage_keys import SELECTORS, namespace_ledger_key, retired_spending_key
from apis.meta.storage.transaction import Snapshot


def resolution_keys(resolution: Resolution) -> RequiredKeys:
    """Returns the keys that `resolve` needs."""
    new = resolution.selection
    old = resolution.replaces or new
    staying = resolution.replaces.quotas if resolution.replaces is not None else ()
    retired = {
        retired_spending_key(target.usage)
        for quota, target in new.targets.items()
        if quota not in staying and not target.has_total
    }
    exclusive = old.exclusive | new.exclusive | retired
    return RequiredKeys(exclusive, old.shared | new.shared | {SELECTORS})


def resolve(balances: Balances, resolution: Resolution) -> bool:
    """Gives a namespace its new selection. Returns False, and changes nothing, if that is outdated.

    The change is stored only if something else is entered in the balances, or the ledger is `touched`.
    """
    ledger = balances.namespace_ledger(resolution.selection.namespace)
    if ledger.selection != resolution.replaces or balances.read(SELECTORS) != resolution.marker:
        return False
    _move(balances, ledger, resolution.selection)
    return True


def _move(balances: Balances, ledger: NamespaceLedger, new: Selection) -> None:
    old = ledger.selection or Selection(new.namespace)
    for selection, other, delta in (
        (old, new, difference({}, ledger.used)),
        (new, old, ledger.used),
    ):
        for quota in selection.quotas:
            if quota in other.quotas:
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
    """Stores the selection that the leader has resolved. It is `applied` unless it was outdated."""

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
    """Removes the ledger of a namespace, if nothing is charged in it and all its days are in the history.

    That is always safe, since the next write in the namespace resolves its selection again.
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
            # A write later in this batch must not take the empty selection for the namespace's.
            ledger.selection = None
            ledger.touched = True
