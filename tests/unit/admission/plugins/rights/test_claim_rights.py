"""What the plugins let claimants, observers and meters do with claims."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from admission.attributes import Attributes, CreateAttributes, DeleteAttributes, UpdateAttributes
from admission.chain import Chain
from admission.cluster_lookups import NamespacePhase
from admission.interface import ValidatingPlugin
from admission.plugins.bounds.resource_quota import ResourceQuota
from admission.plugins.bounds.storage_limits import StorageLimits
from admission.plugins.gardener.reference_manager import ReferenceManager
from admission.plugins.namespace_lifecycle import NamespaceLifecycle
from admission.plugins.rights.claim_rights import ClaimRights
from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.gardener.secretbindings import ALLOW_MISSING
from apis.garden.v1beta1.metering.claim_increase import INCREASE
from apis.garden.v1beta1.register import QUOTA_CLAIM
from apis.meta.errors import StatusError
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import DeleteOptions
from quotaapi.cli.register.roles import cluster_roles, roles
from quotaapi.kube.keys import Key
from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.claims.claim_format import claim_name
from tests.helpers.objects.admission_examples import NAMESPACE, FakeLookups, a_binding
from tests.helpers.objects.builders import a_claim, a_metered_claim
from tests.helpers.status_errors import raises_status

CLAIMANT = UserInfo("claimant", ())
OBSERVER = UserInfo("observer", ())
SHARED_METER = UserInfo("east", ())
WEST = UserInfo("west", ())
NARROWED = UserInfo("east, elsewhere", ())
SHOOT_METER = UserInfo("dev", ())
GLOBAL_OBSERVER = UserInfo("global-observer", ())
OPERATOR = UserInfo("operator", ())
PLAIN = a_claim(namespace=NAMESPACE)
EMPTY = a_claim(metrics={}, namespace=NAMESPACE)
OF_CLUSTER = a_claim(namespace=NAMESPACE, objectRef={"cluster": "east"})
OF_WEST = a_claim(namespace=NAMESPACE, objectRef={"cluster": "west"})
RUNNING = OF_CLUSTER | {"status": {"running": {"cost": "1"}}}
CLUSTERS: dict[str, Object] = {
    "east": {},
    "west": {},
    "dev": {"spec": {"shootRef": {"namespace": NAMESPACE, "name": "dev"}}},
}


def a_role_binding(user: UserInfo, role: str, namespace: str = NAMESPACE) -> Object:
    return {"metadata": {"namespace": namespace}, "roleRef": {"name": role}, "subjects": [{"name": user.name}]}


RBAC = [
    *roles("quotaapi", "quotaapi"),
    *cluster_roles("east", {"name": SHARED_METER.name}),
    *cluster_roles("east", {"name": NARROWED.name}, namespaces=["elsewhere"]),
    *cluster_roles("west", {"name": WEST.name}),
    *cluster_roles("dev", {"name": SHOOT_METER.name}, shoot=(NAMESPACE, "dev")),
    a_role_binding(CLAIMANT, "quotaapi:claimant"),
    a_role_binding(OBSERVER, "quotaapi:claimant"),
    a_role_binding(OBSERVER, "quotaapi:claim-observer"),
    a_role_binding(GLOBAL_OBSERVER, "quotaapi:claim-observer", ""),
    a_role_binding(OPERATOR, "quotaapi:operator", ""),
]


class ShippedRoles(FakeLookups):
    """Answers from the roles in `RBAC`. `tests/e2e/fleet/test_cluster_identity.py` asks a real kube-apiserver."""

    async def may(self, user: UserInfo, verb: str, group: str, resource: str, namespace: str, name: str) -> bool:
        own = (obj for obj in RBAC if {"name": user.name} in obj.get("subjects", ()))
        bound = {obj["roleRef"]["name"] for obj in own if obj["metadata"].get("namespace", "") in ("", namespace)}
        rules = (rule for obj in RBAC if obj["metadata"].get("name") in bound for rule in obj.get("rules", ()))
        asked = {"verbs": verb, "apiGroups": group, "resources": resource, "resourceNames": name}
        return any(all({value, "*"} & set(rule.get(field, "*")) for field, value in asked.items()) for rule in rules)


@pytest.fixture
def lookups() -> FakeLookups:
    return ShippedRoles()


def a_shoots_claim(cluster: str, shoot: str = "dev") -> Object:
    ref = {"cluster": cluster, "namespace": NAMESPACE}
    return a_claim(namespace=NAMESPACE, objectRef=ref, shootRef={"name": shoot, "uid": "1"})


def write(user: UserInfo, new: Object | None, old: Object | None = None) -> Attributes:
    common = QUOTA_CLAIM, NAMESPACE, "claim", user
    if new is None:
        return DeleteAttributes(*common, old or {})
    return CreateAttributes(*common, new) if old is None else UpdateAttributes(*common, new, old)


async def validate(lookups: FakeLookups, attributes: Attributes, *more: ResourceQuota) -> None:
    plugins: list[ValidatingPlugin] = [
        ClaimRights(lookups, lookups, Mock(metered_cluster=AsyncMock(side_effect=CLUSTERS.get))),
        NamespaceLifecycle(lookups),
        ReferenceManager(lookups, lookups, lookups),
    ]
    await Chain(validating=[*plugins, *more]).validate(attributes)


@pytest.mark.parametrize("user", [CLAIMANT, OBSERVER, WEST, SHOOT_METER])
@pytest.mark.parametrize(
    ("new", "old", "subresource"),
    [(OF_CLUSTER, None, ""), (OF_CLUSTER, OF_CLUSTER, ""), (OF_CLUSTER, RUNNING, "status"), (None, OF_CLUSTER, "")],
)
async def test_only_a_clusters_meter_writes_its_claims(lookups, user, new, old, subresource) -> None:
    attempt = replace(write(user, new, old), subresource=subresource)

    with raises_status(403, "charge", "meteredclusters/east"):
        await validate(lookups, attempt)
    await validate(lookups, replace(attempt, user=SHARED_METER))


@pytest.mark.parametrize("other", [PLAIN, OF_WEST])
async def test_a_meter_neither_touches_nor_adopts_other_claims_nor_gives_its_own_away(lookups, other) -> None:
    for new, old in ((other, None), (other, other), (None, other), (OF_CLUSTER, other), (other, OF_CLUSTER)):
        with raises_status(403, "deletecollection" if other is PLAIN else "meteredclusters/west"):
            await validate(lookups, write(SHARED_METER, new, old))
        await validate(lookups, write(OPERATOR, new, old))


async def test_a_meter_that_may_not_charge_a_namespace_can_only_lower_and_release(lookups: FakeLookups) -> None:
    observed = OF_CLUSTER | {"status": {"observed": {"pods": "1"}}}
    reused = OF_CLUSTER | {"metadata": {"annotations": {INCREASE: "1:pods"}}}

    for more in (RUNNING, observed, reused):
        await validate(lookups, write(NARROWED, OF_CLUSTER, more))
        await validate(lookups, write(NARROWED, None, more))
        for old in (OF_CLUSTER, None):
            with raises_status(403, "charge", NAMESPACE):
                await validate(lookups, write(NARROWED, more, old))


async def test_a_claimant_cannot_plant_a_claim_under_the_name_that_a_meter_will_use(lookups: FakeLookups) -> None:
    name = claim_name("east", ApiResource("", "v1", "pods"), Key(NAMESPACE, "web-0"))

    with raises_status(403, "spec.objectRef.cluster"):
        await validate(lookups, replace(write(CLAIMANT, PLAIN), name=name))


async def test_a_claim_names_the_same_shoot_as_its_cluster(lookups: FakeLookups) -> None:
    await validate(lookups, write(SHOOT_METER, a_shoots_claim("dev")))

    for attempt in (
        write(SHOOT_METER, a_shoots_claim("dev", "sibling")),
        write(SHOOT_METER, a_claim(namespace=NAMESPACE, objectRef={"cluster": "dev"})),
        replace(write(OPERATOR, a_shoots_claim("dev")), namespace="other"),
        write(SHARED_METER, a_shoots_claim("east")),
    ):
        with raises_status(422, causes=[("spec.shootRef", "FieldValueInvalid")]):
            await validate(lookups, attempt)


@pytest.mark.parametrize("cluster", [None, {"metadata": {"deletionTimestamp": "2030-01-01T00:00:00Z"}}])
async def test_a_retired_cluster_gets_no_new_claims_but_can_release_old_ones(lookups, monkeypatch, cluster) -> None:
    monkeypatch.setitem(CLUSTERS, "east", cluster)

    for attempt in (write(SHARED_METER, OF_CLUSTER), write(OPERATOR, a_metered_claim())):
        with raises_status(422, causes=[("spec.objectRef.cluster", "FieldValueNotFound")]):
            await validate(lookups, attempt)
    await validate(lookups, write(SHARED_METER, None, OF_CLUSTER))


async def test_a_shoots_meter_cannot_fill_the_memory(lookups: FakeLookups) -> None:
    prefix = resource_prefix(QUOTA_CLAIM.plural, NAMESPACE)
    used = {prefix: 4999 * 4096}
    limits = StorageLimits(lookups, lookups, AsyncMock(), lambda _resource, _space: used, max_objects=500)
    claim = a_shoots_claim("dev")
    claim["metadata"]["name"] = "metered.pod"
    padded = claim | {"status": {"lineItems": [{"metric": "pods"}] * 50}}
    await limits.validate(write(OBSERVER, claim))

    used[prefix] += 4096

    for growth in (write(OBSERVER, claim), replace(write(OBSERVER, padded, claim), subresource="status")):
        with raises_status(413, NAMESPACE, "--max-objects-per-namespace"):
            await limits.validate(growth)
        await limits.validate(replace(growth, user=SHARED_METER))
    running = claim | {"status": {"running": {"cost": "1"}}}
    for old in (padded, claim):
        await limits.validate(replace(write(OBSERVER, running, old), subresource="status"))


async def test_a_terminating_namespace_can_be_emptied_but_finalizers_stay_protected(lookups: FakeLookups) -> None:
    lookups.phases[NAMESPACE] = NamespacePhase.TERMINATING

    await validate(lookups, write(CLAIMANT, None, OF_CLUSTER))
    await validate(lookups, replace(write(CLAIMANT, None, OF_CLUSTER), name="metered.pod"))
    with raises_status(403, "charge", "meteredclusters/east"):
        await validate(lookups, write(CLAIMANT, OF_CLUSTER, OF_CLUSTER))
    unchanged = DeleteOptions(resource_version="7")
    await validate(lookups, replace(write(CLAIMANT, None, OF_CLUSTER), options=unchanged))
    release = DeleteOptions(release_finalizer=True)
    await validate(lookups, replace(write(NARROWED, None, OF_CLUSTER), options=release))
    with raises_status(403, "charge", "meteredclusters/east"):
        await validate(lookups, write(WEST, None, OF_CLUSTER))
    with raises_status(403, "charge", "meteredclusters/east"):
        await validate(lookups, replace(write(CLAIMANT, None, OF_CLUSTER), options=release))


async def test_a_terminating_namespace_takes_only_the_empty_claims_of_observers(lookups: FakeLookups) -> None:
    lookups.phases[NAMESPACE] = NamespacePhase.TERMINATING

    await validate(lookups, write(OBSERVER, EMPTY))
    for refused in (write(OBSERVER, PLAIN), write(CLAIMANT, EMPTY)):
        with raises_status(403, causes=[("metadata.namespace", "NamespaceTerminating")]):
            await validate(lookups, refused)


async def test_a_claim_that_has_outlived_its_namespace_can_be_released(lookups: FakeLookups) -> None:
    lookups.phases[NAMESPACE] = None

    await validate(lookups, write(NARROWED, OF_CLUSTER, OF_CLUSTER))
    with raises_status(404, "namespaces", NAMESPACE):
        await validate(lookups, write(OBSERVER, EMPTY))


async def test_an_object_count_does_not_refuse_the_empty_claim_of_an_observer(lookups: FakeLookups) -> None:
    full = ResourceQuota(Mock(limits=Mock(return_value=[("counts", "1")])), AsyncMock(return_value=1))

    await validate(lookups, write(OBSERVER, EMPTY), full)
    with pytest.raises(StatusError, match="exceeded quota: counts"):
        await validate(lookups, write(CLAIMANT, EMPTY), full)


async def test_the_number_of_a_tenants_claims_is_bounded_unless_a_meter_keeps_them(lookups: FakeLookups) -> None:
    full = StorageLimits(lookups, lookups, AsyncMock(return_value=500), lambda _resource, _space: {}, max_objects=500)
    common = QUOTA_CLAIM, NAMESPACE, "claim"
    metered = a_shoots_claim("dev")
    metered["metadata"]["name"] = "metered.pod"

    await full.validate(CreateAttributes(*common, OPERATOR, PLAIN, dry_run=True))
    await full.validate(CreateAttributes(*common, GLOBAL_OBSERVER, PLAIN, dry_run=True))
    await full.validate(CreateAttributes(*common, SHOOT_METER, metered, dry_run=True))
    for tenant in (CLAIMANT, OBSERVER):
        with raises_status(403, 500, "--max-objects-per-namespace"):
            await full.validate(CreateAttributes(*common, tenant, PLAIN, dry_run=True))


async def test_a_binding_that_waits_for_its_secret_admits_no_increase(lookups: FakeLookups) -> None:
    lookups.bound = a_binding()
    lookups.missing_secrets = {(NAMESPACE, "core")}
    lookups.bound["metadata"] |= {"uid": "1", "annotations": {ALLOW_MISSING: "true"}}

    await validate(lookups, write(OBSERVER, EMPTY))
    await validate(lookups, write(CLAIMANT, EMPTY, PLAIN))
    for refused in (write(CLAIMANT, PLAIN), write(CLAIMANT, PLAIN, EMPTY)):
        with raises_status(403, "secret", f"{NAMESPACE}/core"):
            await validate(lookups, refused)
