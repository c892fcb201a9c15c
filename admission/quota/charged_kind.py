"""The protocol of a kind that is charged on quotas. Its model is apiserver's `quota.Evaluator`.

The engine knows quotas, bindings and ledgers, but no kind that is charged. It gets these kinds as
an argument (`admission.charged_kinds`), and asks each of them three things about an object:

1. *Which ledgers is it charged on?* An object names bindings, and a binding names quotas. Each
   binding has a ledger with the sum of its objects, so that the whole sum can move to other quotas
   in one transaction. The ledgers of the quotas follow from the binding (`charge_targets.py`). The
   engine adds those of the quotas that select the object's namespace (`selection.py`).
2. *What does its cost depend on?* The engine locks these keys, reads them once for a whole batch,
   and guards them in the transaction.
3. *What does it cost?* The answer is stored in the object's header, and is its charge from then on.

Everything else is the same for all kinds (`write_rules/charged_change.py`): take the difference between
the cost and the stored charge, check it against every quota, and post it to every ledger in the
transaction that stores the object. A kind never changes a ledger. It can get a price wrong, but it
cannot make a ledger differ from the sum of the stored charges.

For the same reason, nothing is priced to undo or to verify a charge. A deletion returns what the
header says. Resync and `quotaapi verify` add up headers, and only ask a kind for the bindings.

All methods are pure, and may be called many times for one request.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Protocol

from admission.attributes import Attributes
from admission.quota.balances import QuotaAccount
from admission.quota.usage import Usage
from apis.meta.resource import Resource
from apis.meta.storage.record import Header, Record
from apis.meta.values import Object, valueclass

Read = Callable[[str], Record | None]
"""Returns the record under a key, and makes the transaction guard it."""


@valueclass
class Cost:
    """The cost of an object.

    `header` has the charge with any adjustments of spending (`spending.py`), and is stored with the object. `must_fit` is growth for which the quotas
    must have room even if the charge grows by less. An `exempt` write is charged, but no limit or
    objection refuses it.
    """

    header: Header
    must_fit: Usage
    exempt: bool


class ChargedKind(Protocol):
    """A kind whose objects are charged. Its `resource` needs the index `binding`, as Shoot has.

    Every cost includes 1 of `count_metric`: it tells the kinds in a ledger apart, and no charge is
    empty. `binding_field` is the path of the field that names the binding, for error messages.
    """

    resource: Resource
    count_metric: str
    binding_field: str

    def bindings(self, obj: Object, /) -> tuple[str, ...]:
        """Returns the keys of the bindings through which an object is charged.

        They are in its namespace, have no quota in common, and never change. Raises LookupError for
        an object of an unknown form, since charges must not be guessed.
        """

    def reads(self, obj: Object, /) -> frozenset[str]:
        """Returns the keys that `cost` may read."""

    def needs_check(self, attributes: Attributes, obj: Object, /) -> bool:
        """Returns whether an update to `obj` concerns quotas. If not, the object keeps its stored charge."""

    def cost(self, attributes: Attributes, obj: Object, stored: Header, read: Read, /) -> Cost:
        """Returns the cost of `obj`, given its header before the write. Raises StatusError."""

    def prolonged(self, attributes: Attributes, obj: Object, charge: Usage, /) -> Usage:
        """Returns the part of the new `charge` that an update keeps in use for longer than quotas had allowed.

        Such an update spends more even if the charge doesn't grow, so a spent budget refuses it.
        """

    def objections(
        self, attributes: Attributes, obj: Object, cost: Cost, accounts: Sequence[QuotaAccount], /
    ) -> Sequence[str]:
        """Returns the reasons other than amounts for which the quotas refuse `obj`.

        Raises StatusError if the request must fail even if it is exempt.
        """


ChargedKinds = Mapping[str, ChargedKind]
"""The charged kinds by their plural."""
