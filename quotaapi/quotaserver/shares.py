"""Reads how much a quota allows in all of its namespaces together, for reports and for warnings."""

from admission.quota.model.division_sums import Share
from admission.quota.model.grants import grant_of
from admission.quota.model.view_cache import ViewCache
from admission.quota.model.views import QuotaView
from apis.garden.storage_keys import namespace_of_ledger, split_object_key
from apis.garden.v1beta1.register import QUOTA_REQUEST
from quotaapi.quotaserver.ledger_indexes import selected_ledgers
from storage.interface import Reader


def read_share(reader: Reader, views: ViewCache, quota: QuotaView) -> Share:
    """Returns a `Share`, which contains a quota and the data that is needed to calculate its total limits.

    The total includes the extra quota from approved QuotaRequests, so this reads those requests. With `scope:
    project`, every selected namespace gets the limits separately, so it also reads the list of those
    namespaces.
    """
    requests = reader.by_index(QUOTA_REQUEST.plural, "grantedQuota", str(quota.ref))
    grants = {
        "/".join(split_object_key(request.key)[1:]): grant
        for request in requests
        if (grant := grant_of(request.object())) is not None
    }
    ledgers = () if quota.scope.has_total else selected_ledgers(reader, views, quota)
    return Share(quota, {namespace_of_ledger(ledger.key) for ledger in ledgers}, grants)
