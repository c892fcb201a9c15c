"""Finishes the deletion of quotas and bindings once nothing uses them any more.

If a quota or binding is deleted while it is in use, it gets a finalizer and stays terminating (see
`admission.quota.write_rules.protection`). This controller removes that finalizer.

The controller only reads the watch cache, which may be stale. That is safe, because quota admission refuses
to remove the finalizer from an object that is still in use.
"""

from collections.abc import Iterator
from functools import partial
from typing import Final

from admission.charged_kinds import CHARGED_KINDS
from apis.garden.storage_keys import resource_prefix, split_object_key
from apis.garden.v1beta1.common.fields import IN_USE, PROTECTED, is_protected
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.quotas.quota import selector_of
from apis.garden.v1beta1.register import QUOTA, QUOTA_REQUEST
from apis.group import GROUP
from apis.meta.values import Object
from quotaapi.controllers.quotas.grant_expiration import end_request
from quotaapi.controllers.runtime.context import ControllerContext, controller_user
from quotaapi.controllers.runtime.controller import Controller, Watch, for_each, indexed, indexes_changed, watched_keys
from quotaapi.quotaserver.lookups import CacheReferenceIndex
from storage.interface import Event

USER: Final = controller_user("protection")


def protection(context: ControllerContext) -> Controller:
    bindings = BINDING_PLURALS.values()
    terminating = [Watch(plural, index=PROTECTED) for plural in (*bindings, QUOTA.plural)]
    users = [
        *(_watch_users(plural, "binding", f"{GROUP}/") for plural in CHARGED_KINDS),
        *(_watch_users(plural, "quota", resource_prefix(QUOTA.plural)) for plural in bindings),
    ]
    keys = partial(watched_keys, context, *terminating)
    return Controller("protection", partial(_release, context), [*terminating, *users], keys)


def _watch_users(plural: str, index: str, prefix: str) -> Watch:
    """Returns a watch that queues a quota or binding whenever it may have become unused.

    For example, `plural` is `shoots`. When a shoot is deleted or switches to another binding, the watch
    queues the binding that the shoot used before.

    `index` names the watch cache index that lists the bindings or quotas that each watched object refers to.
    `prefix` followed by a value from that index is the storage key to queue.
    """

    def formerly_used(event: Event) -> Iterator[str]:
        if indexes_changed(event):
            yield from (prefix + value for value in indexed(event.previous_facts, index))

    return Watch(plural, formerly_used, index)


async def _release(context: ControllerContext, key: str) -> None:
    # Once the cache shows a quota as terminating, it shows all the bindings and grants that the quota will ever have.
    if (record := await context.get(key)) is None or not is_protected(obj := record.object()):
        return
    references = CacheReferenceIndex(context.reader)
    plural, namespace, name = split_object_key(key)
    if plural == QUOTA.plural:
        if selector_of(obj) is None and references.bindings_of(namespace, name, 1):
            return
        path = f"{namespace}/{name}"
        grants = context.reader.by_index(QUOTA_REQUEST.plural, "grantedQuota", path)
        await for_each(grants, partial(end_request, context, why="The grant ended because its quota was deleted"))
    elif any(references.users_of(key, charged, 1) for charged in CHARGED_KINDS):
        return
    await context.patch(USER, key, _unprotected)


def _unprotected(obj: Object) -> Object:
    if is_protected(obj):
        metadata = obj["metadata"]
        metadata["finalizers"] = [name for name in metadata["finalizers"] if name != IN_USE]
    return obj
