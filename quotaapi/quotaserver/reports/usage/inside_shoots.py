"""Finds the resource requests of pods that run inside Shoots.

A report needs them to avoid counting the same hardware twice.

A Shoot's meter counts its pods in the namespace that contains the Shoot. The namespace's usage then
includes both the CPUs of the cluster's machines (`cpu`), and the CPUs that the pods request on those machines
(`requests.cpu`).

Limits need both amounts, but a total of the CPUs in use must include only the machines. So the report has to
subtract these pods' requests. The stored usage doesn't distinguish them from other pods, so this module adds
up their claims.
"""

from collections.abc import Collection, Iterable, Mapping

from admission.charged_kinds import CHARGED_KINDS
from admission.quota.model.charge_targets import usage_name
from admission.quota.model.usage import Usage, add, decode
from admission.quota.model.view_cache import ViewCache
from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.common.metric_names import is_hardware_request
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.metering.claim_owners import OWNER_INDEX, shoot_owner
from apis.garden.v1beta1.register import QUOTA_CLAIM, SHOOT
from apis.meta.values import Object
from quotaapi.apiserver.offload import in_parts
from storage.interface import Reader


async def requests_inside_shoots(reader: Reader, views: ViewCache, charges: Mapping[str, Usage]) -> dict[str, Usage]:
    """Returns the CPUs, memory and GPUs that pods inside Shoots request.

    `charges` contains the current usage, which includes those requests. Both `charges` and the result are
    keyed by *account*, which is either a namespace or a namespace's use of one quota.
    """
    namespaces = {
        account.partition("/")[0]
        for account, charge in charges.items()
        if SHOOT.plural in charge and hardware_requests(charge)
    }
    found: dict[str, Usage] = {}
    for namespace in namespaces:
        async for some in in_parts(reader.cached(resource_prefix(SHOOT.plural, namespace)) or ()):
            for record in some:
                shoot = record.object()
                inside = await _requests_in(reader, shoot)
                for account in await _accounts_of(reader, views, shoot) & charges.keys():
                    add(found.setdefault(account, {}), inside)
    return found


async def _requests_in(reader: Reader, shoot: Object) -> Usage:
    owner = shoot_owner(shoot["metadata"]["namespace"], shoot["metadata"])
    total: Usage = {}
    async for claims in in_parts(reader.by_index(QUOTA_CLAIM.plural, OWNER_INDEX, str(owner))):
        for claim in claims:
            charge = claim.header.charge or {}
            add(total, decode({name: charge[name] for name in hardware_requests(charge)}))
    return total


def hardware_requests(names: Iterable[str]) -> Collection[str]:
    """Filters `names`, and keeps the metrics for a pod's CPU, memory and GPU requests.

    `names` are the metric names in a stored charge.
    """
    return [name for name in names if is_hardware_request(name.lstrip("+-"))]


async def _accounts_of(reader: Reader, views: ViewCache, shoot: Object) -> set[str]:
    """Returns the names under which a Shoot's usage is recorded (its *accounts*).

    One of them is the Shoot's namespace. The Shoot also refers to a binding, such as a SecretBinding, that
    lists quotas. Each of those quotas adds a name of the form `{namespace}/{name of the QuotaUsage}`.
    """
    namespace = shoot["metadata"]["namespace"]
    accounts = {namespace}
    for key in CHARGED_KINDS[SHOOT.plural].bindings(shoot):
        if (binding := await reader.get(key, resource_version=0)) is not None:
            for quota_key in views.binding(binding).quota_keys:
                accounts.add(f"{namespace}/{usage_name(*QuotaRef.of_key(quota_key))}")
    return accounts
