"""What the plugins let claimants and observers do with claims."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from admission.attributes import Attributes, CreateAttributes, DeleteAttributes, UpdateAttributes
from admission.chain import Chain
from admission.cluster_lookups import NamespacePhase
from admission.interface import ValidatingPlugin
from admission.plugins.claim_rights import ClaimRights
from admission.plugins.namespace_lifecycle import NamespaceLifecycle
from admission.plugins.reference_manager import ReferenceManager
from admission.plugins.resource_quota import ResourceQuota
from admission.plugins.storage_limits import StorageLimits
from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.register import QUOTA_CLAIM
from apis.garden.v1beta1.secretbindings import ALLOW_MISSING
from apis.meta.errors import StatusError
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import DeleteOptions
from quotaapi.kube.keys import Key
from quotaapi.meter.claim_format import claim_name
from quotaapi.meter.keys import ApiResource
from tests.admission_examples import NAMESPACE, FakeLookups, a_binding
from tests.builders import a_claim
from tests.fakes.meter_states import a_meter_state
from tests.status_errors import raises_status

CLAIMANT = UserInfo("claimant", ())
OBSERVER = UserInfo("observer", ())
SHARED_METER = UserInfo("meter", ())
PLAIN = a_claim(namespace=NAMESPACE)
EMPTY = a_claim(metrics={}, namespace=NAMESPACE)
OF_CLUSTER = a_claim(namespace=NAMESPACE, objectRef={"cluster": "east"})


@pytest.fixture
def lookups() -> FakeLookups:
    lookups = FakeLookups()
    lookups.quota_owners = {
        (OBSERVER.name, f"{NAMESPACE}/"),
        (SHARED_METER.name, f"{NAMESPACE}/"),
        (SHARED_METER.name, "/"),
    }
    return lookups


def a_shoots_claim(cluster: str) -> Object:
    ref = {"cluster": cluster, "namespace": NAMESPACE}
    return a_claim(namespace=NAMESPACE, objectRef=ref, shootRef={"name": "dev", "uid": "1"})


def write(user: UserInfo, new: Object | None, old: Object | None = None) -> Attributes:
    common = QUOTA_CLAIM, NAMESPACE, "claim", user
    if new is None:
        return DeleteAttributes(*common, old or {})
    return CreateAttributes(*common, new) if old is None else UpdateAttributes(*common, new, old)


async def validate(lookups: FakeLookups, attributes: Attributes, *more: ResourceQuota) -> None:
    metering = Mock(meters={"pods": a_meter_state()})
    plugins: list[ValidatingPlugin] = [
        ClaimRights(lookups, lookups, Mock(metering=AsyncMock(return_value=metering))),
        NamespaceLifecycle(lookups),
        ReferenceManager(lookups, lookups, lookups),
    ]
    await Chain(validating=[*plugins, *more]).validate(attributes)


@pytest.mark.parametrize(
    ("new", "old"),
    [(OF_CLUSTER, None), (OF_CLUSTER, PLAIN), (PLAIN, OF_CLUSTER), (None, OF_CLUSTER)],
)
async def test_only_an_observer_writes_a_claim_for_an_object_of_a_cluster(
    lookups: FakeLookups, new: Object | None, old: Object | None
) -> None:
    await validate(lookups, write(OBSERVER, new, old))
    with raises_status(403, "update", "quotaclaims/status"):
        await validate(lookups, write(CLAIMANT, new, old))


async def test_an_observer_of_one_namespace_reports_line_items_only_for_a_shoot(
    lookups: FakeLookups,
) -> None:
    status = {"status": {"lineItems": [{"metric": "pods", "quantity": "1", "perHour": "1"}]}}
    in_shoot = a_claim(namespace=NAMESPACE, objectRef={"cluster": "east"}, shootRef={"name": "dev", "uid": "1"})
    moved = a_claim(namespace=NAMESPACE, objectRef={"cluster": "west"})
    report = replace(write(OBSERVER, OF_CLUSTER | status, OF_CLUSTER), subresource="status")

    await validate(lookups, replace(write(OBSERVER, in_shoot | status, in_shoot), subresource="status"))
    for forged in (report, write(OBSERVER, moved | status, OF_CLUSTER | status)):
        with raises_status(403, "status.lineItems", "all namespaces"):
            await validate(lookups, forged)
    lookups.quota_owners.add((OBSERVER.name, "/"))
    await validate(lookups, report)


async def test_a_claimant_cannot_plant_a_claim_under_the_name_that_a_meter_will_use(
    lookups: FakeLookups,
) -> None:
    name = claim_name("east", ApiResource("", "v1", "pods"), Key(NAMESPACE, "web-0"))
    common = (QUOTA_CLAIM, NAMESPACE, name)
    claim = a_claim(name, namespace=NAMESPACE)

    await validate(lookups, CreateAttributes(*common, SHARED_METER, claim))
    with raises_status(403, "update", "quotaclaims/status"):
        await validate(lookups, CreateAttributes(*common, CLAIMANT, claim))


@pytest.mark.parametrize(
    ("new", "old", "subresource"),
    [
        pytest.param(OF_CLUSTER, OF_CLUSTER, "status", id="stop its spending"),
        pytest.param(OF_CLUSTER, OF_CLUSTER, "", id="lower it"),
        pytest.param(None, OF_CLUSTER, "", id="release it"),
        pytest.param(OF_CLUSTER, None, "", id="plant it"),
        pytest.param(a_shoots_claim("east"), None, "", id="plant it for a Shoot"),
        pytest.param(a_shoots_claim(""), None, "", id="plant it without a cluster"),
    ],
)
async def test_a_shoots_meter_cannot_write_the_claim_of_a_shared_cluster(
    lookups: FakeLookups, new: Object | None, old: Object | None, subresource: str
) -> None:
    attempt = replace(write(OBSERVER, new, old), name="metered.pod", subresource=subresource)

    with raises_status(403, "quotaclaims/status", "all namespaces"):
        await validate(lookups, attempt)
    await validate(lookups, replace(attempt, user=SHARED_METER))


async def test_a_shoots_meter_writes_its_own_claims(lookups: FakeLookups) -> None:
    own = a_shoots_claim("dev")
    for new, old in ((own, None), (own, own), (None, own)):
        await validate(lookups, replace(write(OBSERVER, new, old), name="metered.pod"))


async def test_a_shoots_meter_cannot_fill_the_memory(lookups: FakeLookups) -> None:
    prefix = resource_prefix(QUOTA_CLAIM.plural, NAMESPACE)
    used = {prefix: 4999 * 4096}
    limits = StorageLimits(lookups, lookups, AsyncMock(), lambda _resource, _space: used, max_objects=500)
    claim = a_shoots_claim("dev")
    claim["metadata"]["name"] = "metered.pod"
    padded = claim | {"status": {"lineItems": [{"metric": "pods"}] * 50}}
    await limits.validate(write(OBSERVER, claim))

    used[prefix] += 4096

    for growth in (
        write(OBSERVER, claim),
        replace(write(OBSERVER, padded, claim), subresource="status"),
    ):
        with raises_status(413, NAMESPACE, "--max-objects-per-namespace"):
            await limits.validate(growth)
        await limits.validate(replace(growth, user=SHARED_METER))
    running = claim | {"status": {"running": {"cost": "1"}}}
    for old in (padded, claim):
        await limits.validate(replace(write(OBSERVER, running, old), subresource="status"))


async def test_a_terminating_namespace_can_be_emptied_but_finalizers_stay_protected(
    lookups: FakeLookups,
) -> None:
    lookups.phases[NAMESPACE] = NamespacePhase.TERMINATING

    await validate(lookups, write(CLAIMANT, None, OF_CLUSTER))
    await validate(lookups, replace(write(CLAIMANT, None, OF_CLUSTER), name="metered.pod"))
    with raises_status(403, "update", "quotaclaims/status"):
        await validate(lookups, write(CLAIMANT, OF_CLUSTER, OF_CLUSTER))
    unchanged = DeleteOptions(resource_version="7")
    await validate(lookups, replace(write(CLAIMANT, None, OF_CLUSTER), options=unchanged))
    release = DeleteOptions(release_finalizer=True)
    await validate(lookups, replace(write(OBSERVER, None, OF_CLUSTER), options=release))
    with raises_status(403, "update", "quotaclaims/status"):
        await validate(lookups, replace(write(CLAIMANT, None, OF_CLUSTER), options=release))


async def test_a_terminating_namespace_takes_only_the_empty_claims_of_observers(
    lookups: FakeLookups,
) -> None:
    lookups.phases[NAMESPACE] = NamespacePhase.TERMINATING

    await validate(lookups, write(OBSERVER, EMPTY))
    for refused in (write(OBSERVER, PLAIN), write(CLAIMANT, EMPTY)):
        with raises_status(403, causes=[("metadata.namespace", "NamespaceTerminating")]):
            await validate(lookups, refused)


async def test_a_claim_that_has_outlived_its_namespace_can_be_released(
    lookups: FakeLookups,
) -> None:
    lookups.phases[NAMESPACE] = None

    await validate(lookups, write(OBSERVER, OF_CLUSTER, OF_CLUSTER))
    with raises_status(404, "namespaces", NAMESPACE):
        await validate(lookups, write(OBSERVER, EMPTY))


async def test_an_object_count_does_not_refuse_the_empty_claim_of_an_observer(
    lookups: FakeLookups,
) -> None:
    full = ResourceQuota(Mock(limits=Mock(return_value=[("counts", "1")])), AsyncMock(return_value=1))

    await validate(lookups, write(OBSERVER, EMPTY), full)
    with pytest.raises(StatusError, match="exceeded quota: counts"):
        await validate(lookups, write(CLAIMANT, EMPTY), full)


async def test_the_number_of_claims_in_a_namespace_is_bounded_only_for_claimants(
    lookups: FakeLookups,
) -> None:
    full = StorageLimits(lookups, lookups, AsyncMock(return_value=500), lambda _resource, _space: {}, max_objects=500)
    common = QUOTA_CLAIM, NAMESPACE, "claim"

    await full.validate(CreateAttributes(*common, OBSERVER, PLAIN, dry_run=True))
    with raises_status(403, 500, "--max-objects-per-namespace"):
        await full.validate(CreateAttributes(*common, CLAIMANT, PLAIN, dry_run=True))


async def test_a_binding_that_waits_for_its_secret_admits_no_increase(lookups: FakeLookups) -> None:
    lookups.bound = a_binding()
    lookups.missing_secrets = {(NAMESPACE, "core")}
    lookups.bound["metadata"] |= {"uid": "1", "annotations": {ALLOW_MISSING: "true"}}

    await validate(lookups, write(OBSERVER, EMPTY))
    await validate(lookups, write(CLAIMANT, EMPTY, PLAIN))
    for refused in (write(CLAIMANT, PLAIN), write(CLAIMANT, PLAIN, EMPTY)):
        with raises_status(403, "secret", f"{NAMESPACE}/core"):
            await validate(lookups, refused)
