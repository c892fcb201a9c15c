"""Delays the removal of quotas and bindings until they are no longer in use.

Kubernetes protects a PersistentVolumeClaim in the same way.

Deployment tools delete objects in any order, so a DELETE must succeed. But a binding and its quotas must
exist until all their charges have been released. So an object that is in use becomes terminating, and stays
in effect. Its *users* are the objects that refer to it. The object is removed after its last user is gone:

1. A DELETE is first attempted without the finalizer `IN_USE` (`quotaapi.apiserver.registry.deletion`). If the
   object has no users, nothing more is needed.
2. Otherwise, quota admission raises `InUseError`. The object is stored as terminating, with the finalizer,
   and the client gets a warning that lists the users.
3. A terminating quota accepts no new bindings or grants, and a terminating binding admits no new usage,
   apart from what runs inside its Shoots (`Cost.is_contained`).
4. When the last user is gone, the leader removes the finalizer (`quotaapi.controllers.quotas.protection`). Grants
   (approved QuotaRequests) delay a quota's removal only briefly, because the leader ends them once
   no binding remains.

*The finalizer only tells clients why the object still exists. The actual protection is a reference count.*
Users are counted in a separate record, in the same transactions that add and remove them. Two kinds of write
only succeed if that count is zero: one that removes the object, and one that leaves it terminating without
the finalizer. So it does not matter who sends the request (a person, a garbage collector, or a leader with a
stale cache), or which replica handles it.

A quota with a selector has no users. Its namespaces don't keep it alive, and neither does a binding that
refers to it by mistake. The quota is only terminating until the leader has ended its grants.

The terminating object itself records the work that remains. If the leader crashes or changes between the
removal of the last user and step 4, the next leader finds the object.

*Why these steps.* If a DELETE were refused, as in Gardener's design, Argo CD couldn't rename a Quota, Flux would
leave it behind, and `helm uninstall` could stop halfway. Unlike in Kubernetes, the DELETE adds the finalizer, and not
the create. So an unused object goes at once, even without a leader, and manifests don't differ from what is stored.
Step 4 takes about a second. Doing it in the last user's transaction would skip the object's admission, and every
removal of a Shoot would have to lock its binding and quotas for writing.
"""

from collections.abc import Sequence
from typing import Final

from admission.attributes import Attributes
from apis.garden.v1beta1.common.fields import is_protected
from apis.meta.abridging import some_of
from apis.meta.unstructured import is_terminating

MAX_NAMED_USERS: Final = 10

GRANTS: Final = "quotarequests"
"""The metric that counts grants in a quota's reference ledger. It is only used for quotas with a selector."""


def ends_protection(attributes: Attributes) -> bool:
    """Returns whether a request removes an object, or leaves it terminating without its in-use finalizer.

    Such a request is only allowed if nothing uses the object.
    """
    obj = attributes.obj
    old = attributes.old
    if obj is None:
        return True
    if old is None or not is_terminating(obj) or is_protected(obj):
        return False
    return is_protected(old) or not is_terminating(old)


def describe_users(count: int, noun: str, names: Sequence[str]) -> str:
    """Describes the objects that use a quota or binding, for a message.

    `count` is their exact number. `names` are examples, and may not include the newest objects.
    """
    text = f"{count} {noun}" if count == 1 else f"{count} {noun}s"
    return f"{text}: {some_of(names, MAX_NAMED_USERS, total=count)}" if names else text
