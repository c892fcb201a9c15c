"""Keeps quotas and bindings for as long as they are in use, as Kubernetes keeps a PersistentVolumeClaim.

Deployment tools delete in any order, so a DELETE must succeed. But a charge needs its binding and its
quotas until it is returned. So an object that is in use becomes terminating, stays in force, and goes
after its last user:

1. A DELETE first tries without the finalizer `IN_USE` (`quotaapi.apiserver.registry.deletion`). If the
   object has no users, that is all.
2. Otherwise quota admission raises `InUseError`. The object is stored as terminating, with the
   finalizer, and the client gets a warning that names the users.
3. A terminating quota takes no new bindings and grants, and a terminating binding admits no growth.
4. When the last user is gone, the leader removes the finalizer (`quotaapi.controllers.protection`).
   Grants do not keep a quota: the leader ends them once no binding is left.

*The finalizer only tells clients why the object stays; the protection is the count.* Users are counted
in a ledger, in the transactions that add and remove them. Every write that removes the object, or leaves
it terminating without the finalizer, guards that ledger at zero. So it does not matter who asks (a
member, a garbage collector, a leader whose cache lags), or through which replica.

A quota with a selector has no users: its namespaces do not keep it, nor does a binding that names it by
mistake. It is terminating only until the leader has ended its grants.

The terminating object is itself the record of what is left to do. After a crash or a change of leader
between the last user's removal and step 4, the next leader finds it.
"""

from collections.abc import Sequence
from typing import Final

from admission.attributes import Attributes, is_terminating
from apis.garden.v1beta1.common import is_protected

MAX_NAMED_USERS: Final = 10

GRANTS: Final = "quotarequests"
"""The metric that counts grants in a quota's ledger of references. Only quotas with a selector have it."""


def ends_protection(attributes: Attributes) -> bool:
    """Returns whether a write removes an object or its finalizer, which requires that the object has no users."""
    obj = attributes.obj
    old = attributes.old
    if obj is None:
        return True
    if old is None or not is_terminating(obj) or is_protected(obj):
        return False
    return is_protected(old) or not is_terminating(old)


def describe_users(count: int, noun: str, names: Sequence[str]) -> str:
    """Describes an object's users for a message. `count` is exact; `names` are examples, and may lack the newest users."""
    named = names[:MAX_NAMED_USERS]
    text = f"{count} {noun}" if count == 1 else f"{count} {noun}s"
    if named:
        text += f": {', '.join(named)}"
        if count > len(named):
            text += f" and {count - len(named)} more"
    return text
