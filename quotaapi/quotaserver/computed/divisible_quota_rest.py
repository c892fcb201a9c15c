"""Lists DivisibleQuotas, which are the quotas under which the user is allowed to create child quotas.

The handler asks kube-apiserver about the user's permission on each quota that can have children. That can
take hundreds of access reviews, and the web UI requests the list for every user. To avoid most of these
reviews, the handler first checks whether the user is allowed to create quotas in the request's namespace at
all. If not, the list is empty.

One page checks at most `MAX_CHECKED` quotas, so it can be empty although more pages follow. The continue token has
a number instead of the usual key, because the user may not be allowed to know the last quota that was checked.
"""

import asyncio
from collections.abc import Sequence
from itertools import batched
from typing import Final

from admission.cluster_lookups import Rights
from admission.quota.model.charge_targets import usage_name
from admission.quota.model.view_cache import ViewCache
from admission.quota.model.views import QuotaView
from apis.garden.storage_keys import object_key, resource_prefix
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.divisiblequota import DIVISIBLE_QUOTA, MAX_CHECKED
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.garden.v1beta1.quotas.quota_fields import DIVIDE, MAX_DEPTH, Scope
from apis.meta.storage.record import Record, encode_body
from apis.meta.user import UserInfo
from quotaapi.apiserver.registry import interpret, selection
from quotaapi.apiserver.registry.rest import ListQuery
from quotaapi.quotaserver.computed.computed_rest import ComputedRest
from storage.cache.continuation import Continuation, read_token, write_token
from storage.interface import BadContinueToken, ListOptions, Page, Reader
from storage.versioner import position_of, revision_of

_CONCURRENT_CHECKS: Final = 10


class DivisibleQuotaRest(ComputedRest):
    def __init__(self, reader: Reader, views: ViewCache, rights: Rights) -> None:
        super().__init__(DIVISIBLE_QUOTA)
        self._reader = reader
        self._views = views
        self._rights = rights

    async def list(self, namespace: str, query: ListQuery) -> Page:
        try:
            options, start = _position(query.continue_token)
            quotas = await self._reader.list(resource_prefix(QUOTA.plural), options)
        except interpret.LOWER_ERRORS as error:
            raise interpret.read_error(error) from error
        version = quotas.resource_version
        # Some tools search every kind for a label. This kind has no labels, so skip the access reviews in
        # that case.
        if not query.labels.matches({}):
            return Page([], version)
        if not await self._rights.may(query.user, "create", QUOTA.group, QUOTA.plural, namespace, ""):
            return Page([], version)
        candidates = _possible_parents([self._views.quota(record) for record in quotas.records])
        end = start + min(query.limit if query.limit > 0 else MAX_CHECKED, MAX_CHECKED)
        token = write_token("", Continuation(version, str(end))) if end < len(candidates) else ""
        records = []
        for quota in await self._divisible(query.user, candidates[start:end]):
            place = namespace or quota.namespace
            name = usage_name(quota.namespace, quota.name)
            item = {
                "apiVersion": DIVISIBLE_QUOTA.api_version,
                "kind": DIVISIBLE_QUOTA.kind,
                "metadata": {"name": name, "namespace": place},
                "quotaRef": {"namespace": quota.namespace, "name": quota.name},
            }
            key = object_key(DIVISIBLE_QUOTA.plural, place, name)
            if query.fields.matches(selection.extract(DIVISIBLE_QUOTA)(key, item).fields):
                body = encode_body(item)
                records.append(Record(key, revision_of(version), position_of(version), body))
        return Page(sorted(records, key=lambda record: record.key), version, token)

    async def _divisible(self, user: UserInfo, candidates: Sequence[QuotaView]) -> Sequence[QuotaView]:
        found = []
        for some in batched(candidates, _CONCURRENT_CHECKS, strict=False):
            answers = await asyncio.gather(*(self._may_divide(user, quota) for quota in some))
            found += [quota for quota, allowed in zip(some, answers, strict=True) if allowed]
        return found

    async def _may_divide(self, user: UserInfo, quota: QuotaView) -> bool:
        return await self._rights.may(user, DIVIDE, QUOTA.group, QUOTA.plural, quota.namespace, quota.name)


def _position(token: str) -> tuple[ListOptions, int]:
    """Returns how to list the quotas, and how many of them earlier pages have checked. Raises BadContinueToken."""
    if not token:
        return ListOptions(), 0
    continuation = read_token("", token)
    if not continuation.start_after.isdecimal():
        raise BadContinueToken("continue key is not valid")
    return ListOptions(continuation.version, "Exact"), int(continuation.start_after)


def _possible_parents(quotas: Sequence[QuotaView]) -> list[QuotaView]:
    """Returns the quotas that can have children, with the top-level quotas first.

    Department admins can create many quotas at the lower levels, and these must not delay the higher ones.
    """
    shared = [quota for quota in quotas if quota.scope is Scope.SHARED]
    found: list[QuotaView] = []
    parents: set[QuotaRef | None] = {None}
    for _ in range(1, MAX_DEPTH):
        level = [quota for quota in shared if quota.parent in parents]
        parents = {quota.ref for quota in level}
        found += level
    return found
