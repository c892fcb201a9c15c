"""Writes of bindings: references are counted, and charges move between quotas.

* A binding names only quotas that exist: they are guarded.
* A binding with shoots is not deleted: its ledger is guarded at "no shoots".
* If the quotas of a binding change, the sum of its shoots' charges moves from the ledgers of the old
  quotas to those of the new ones, however many shoots there are. The change is refused if the sum
  does not fit into a new quota.
* The lifetime of a new quota applies to the shoots that the binding has. The transaction stores a work
  item, from which the leader finds them (`quotaapi.controllers.lifetime_shortening`).
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from admission.attributes import is_terminating
from admission.interface import ObjectWrite
from admission.quota.balances import Balances, QuotaAccount
from admission.quota.charge_targets import binding_ledger_of, charge_target, references_of
from admission.quota.dependencies import NO_KEYS, ReferenceIndex, RequiredKeys
from admission.quota.ledgers import HIDDEN
from admission.quota.refusal import invalid, refusal, refuse_if_used
from admission.quota.usage import Usage
from admission.quota.view_cache import ViewCache
from admission.quota.views import QuotaView, quota_references
from apis.meta import errors, field_errors
from apis.meta.values import Object
from apis.transactions.keys import object_key, pending_lifetime_key
from apis.transactions.record import NO_HEADER, encode_body
from apis.transactions.transaction import Snapshot

ONE_PER_SCOPE = "Only one quota per scope (project or secret) can be assigned"


def quota_keys(obj: Object | None) -> tuple[str, ...]:
    if obj is None:
        return ()
    return tuple(object_key("quotas", ns, name) for ns, name in quota_references(obj))


def no_machine_type_in_common(quotas: Sequence[QuotaView]) -> Iterator[str]:
    """A warning if no machine type is allowed by all quotas of a binding, which refuses every shoot."""
    allowed = {
        f"{quota.namespace}/{quota.name}": quota.machine_types
        for quota in quotas
        if quota.machine_types is not None
    }
    if len(allowed) > 1 and not frozenset.intersection(*allowed.values()):
        names = " and ".join(sorted(allowed))
        yield (
            f"quotas: spec.machineTypes of {names} contradict each other: no machine type is in "
            "all of them, and every shoot of this binding will be refused"
        )


class BindingChange:
    """Creates, updates, marks for deletion or removes a binding."""

    goes_alone = True

    def __init__(self, write: ObjectWrite, views: ViewCache, references: ReferenceIndex) -> None:
        self.key = write.key
        self._attributes = write.attributes
        self._obj = write.attributes.obj
        self._old = write.attributes.old
        self._views = views
        self._reference_index = references
        self._header = write.stored.header if write.stored is not None else NO_HEADER
        self._body = encode_body(write.attributes.obj) if write.attributes.obj is not None else b""
        self._ledger = binding_ledger_of(write.key)
        self.warnings: Sequence[str] = ()
        before, after = quota_keys(self._old), quota_keys(self._obj)
        self._added = tuple(key for key in after if key not in before)
        self._removed = tuple(key for key in before if key not in after)
        self._kept = tuple(key for key in after if key in before)
        self._ends = write.attributes.obj is None
        self._is_marked = is_terminating(self._obj) and not is_terminating(self._old)
        self.size_bytes = len(self._body)

    def required_keys(self, known: Mapping[str, Snapshot]) -> RequiredKeys:
        moves = self._added or self._removed
        if not (moves or self._ends or self._is_marked):
            return NO_KEYS
        quotas = {*self._added, *self._removed, *(self._kept if self._added else ())}
        if missing := quotas - known.keys():
            return RequiredKeys(missing=frozenset(missing))
        exclusive = {references_of(key) for key in (*self._added, *self._removed)}
        if self._ends:
            exclusive.add(self._ledger)
        for key in (*self._added, *self._removed):
            record = known[key].record
            if record is not None:
                target = charge_target(self._views.quota(record), self._attributes.namespace)
                exclusive.add(target.usage)
                if target.secret:
                    exclusive.add(key)
                if key in self._added and self._views.quota(record).lifetime is not None:
                    exclusive.add(pending_lifetime_key(key, self.key))
        return RequiredKeys(frozenset(exclusive), frozenset({*quotas, self._ledger} - exclusive))

    def apply(self, balances: Balances, *, enter: bool) -> None:
        self.warnings = ()
        balances.read(self.key)
        if self._ends or self._is_marked:
            refuse_if_used(
                self._attributes,
                balances.count_ledger(self._ledger).count,
                "shoot",
                lambda limit: self._reference_index.shoots_of(self.key, limit),
                "delete them first",
            )
        if self._added or self._removed:
            self._move(balances, enter=enter)
        if not enter:
            return
        if self._ends:
            balances.count_ledger(self._ledger).touched = True
            balances.remove(self.key)
        else:
            balances.put(self.key, self._body, self._header)

    def _move(self, balances: Balances, *, enter: bool) -> None:
        added = self._find_added(balances)
        moving = self._moving(balances)
        entering = [self._account(balances, quota) for quota in added]
        leaving = []
        for key in self._removed:
            quota = balances.quota(key)
            if quota is not None:
                leaving.append(self._account(balances, quota))
        self._check_quotas(entering, moving)
        self.warnings = [*self.warnings, *filter(None, (a.warn(moving) for a in entering))]
        if not enter:
            return
        for key in self._added:
            self._count(balances, key, 1)
        for key in self._removed:
            self._count(balances, key, -1)
        if balances.count_ledger(self._ledger).count:
            self._apply_lifetimes(balances, added)
        back = {metric: -nanos for metric, nanos in moving.items()}
        for account in leaving:
            balances.post(account.ledgers, back)
        for account in entering:
            balances.post(account.ledgers, moving)

    def _apply_lifetimes(self, balances: Balances, added: Iterable[QuotaView]) -> None:
        for quota in added:
            if quota.lifetime is not None:
                balances.put(pending_lifetime_key(quota.key, self.key), HIDDEN, NO_HEADER)

    def _moving(self, balances: Balances) -> Usage:
        """The sum of the charges of this binding's shoots. A copy, since ledgers change."""
        return dict(balances.count_ledger(self._ledger).used)

    def _find_added(self, balances: Balances) -> list[QuotaView]:
        """The newly named quotas. All must exist, and at most one of each scope is allowed."""
        found, causes = [], []
        for key in self._added:
            quota = balances.quota(key)
            if quota is None or quota.terminating:
                causes.append(self._missing(key, quota))
            else:
                found.append(quota)
        if causes:
            raise invalid(self._attributes, tuple(causes))
        if self._added:
            kept = [q for key in self._kept if (q := balances.quota(key)) is not None]
            scopes = [quota.secret for quota in (*found, *kept)]
            if len(scopes) != len(set(scopes)):
                raise self._forbidden(ONE_PER_SCOPE)
            self.warnings = [*no_machine_type_in_common((*found, *kept))]
        return found

    def _missing(self, key: str, quota: QuotaView | None) -> field_errors.FieldError:
        path = f"quotas[{quota_keys(self._obj).index(key)}]"
        if quota is None:
            namespace, name = key.split("/")[-2:]
            return field_errors.object_not_found(path, "Quota", name, namespace)
        where = f"the Quota in namespace {field_errors.go_quote(quota.namespace)} is being deleted"
        return field_errors.not_found(path, quota.name, where)

    def _account(self, balances: Balances, quota: QuotaView) -> QuotaAccount:
        return balances.account(quota, charge_target(quota, self._attributes.namespace))

    def _check_quotas(self, entering: Iterable[QuotaAccount], moving: Usage) -> None:
        refused = [exceeded for account in entering if (exceeded := account.refuse(moving))]
        if refused:
            raise refusal(self._attributes, refused)

    @staticmethod
    def _count(balances: Balances, quota_key: str, step: int) -> None:
        ledger = balances.count_ledger(references_of(quota_key))
        ledger.count += step
        ledger.touched = True
        if ledger.count < 0:
            raise ValueError(f"ledger {ledger.key} would fall below zero")

    def _forbidden(self, why: str) -> errors.StatusError:
        return errors.forbidden(self._attributes.resource, self._attributes.name, why)
