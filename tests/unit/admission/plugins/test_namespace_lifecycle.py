"""The NamespaceLifecycle plugin refuses new objects in missing and terminating namespaces."""

import pytest

from admission.cluster_lookups import NamespacePhase
from admission.plugins.namespace_lifecycle import NamespaceLifecycle
from apis.meta.errors import StatusError
from tests.helpers.objects.admission_examples import (
    NAMESPACE,
    FakeLookups,
    a_profile,
    creating,
    removing,
    shoot_with,
    updating,
)
from tests.helpers.status_errors import raises_status


async def test_a_missing_namespace_is_not_found(lookups: FakeLookups) -> None:
    lookups.phases[NAMESPACE] = None
    with pytest.raises(StatusError) as caught:
        await NamespaceLifecycle(lookups).validate(creating(shoot_with()))
    assert caught.value.status() == {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Failure",
        "message": 'namespaces "garden-dev" not found',
        "reason": "NotFound",
        "details": {"name": "garden-dev", "kind": "namespaces"},
        "code": 404,
    }


async def test_nothing_is_created_in_a_terminating_namespace(lookups: FakeLookups) -> None:
    lookups.phases[NAMESPACE] = NamespacePhase.TERMINATING
    with pytest.raises(StatusError) as caught:
        await NamespaceLifecycle(lookups).validate(creating(shoot_with()))
    assert caught.value.code == 403
    assert caught.value.message == (
        'shoots.garden.sapcloud.io "demo" is forbidden: unable to create new content in '
        "namespace garden-dev because it is being terminated"
    )
    assert caught.value.details == {
        "name": "demo",
        "group": "garden.sapcloud.io",
        "kind": "shoots",
        "causes": [
            {
                "reason": "NamespaceTerminating",
                "message": "namespace garden-dev is being terminated",
                "field": "metadata.namespace",
            }
        ],
    }


async def test_objects_of_a_terminating_namespace_can_be_updated(lookups: FakeLookups) -> None:
    lookups.phases[NAMESPACE] = NamespacePhase.TERMINATING
    await NamespaceLifecycle(lookups).validate(updating(shoot_with(), shoot_with()))


async def test_a_shoot_that_is_not_terminating_needs_its_namespace(lookups: FakeLookups) -> None:
    lookups.phases[NAMESPACE] = None
    with raises_status(404, NAMESPACE):
        await NamespaceLifecycle(lookups).validate(updating(shoot_with(), shoot_with()))


async def test_objects_of_a_missing_namespace_can_be_deleted(lookups: FakeLookups) -> None:
    lookups.phases[NAMESPACE] = None
    await NamespaceLifecycle(lookups).validate(removing(shoot_with()))


async def test_where_namespaces_are_unknown_they_are_not_checked(lookups: FakeLookups) -> None:
    lookups.phases[NAMESPACE] = NamespacePhase.UNKNOWN
    await NamespaceLifecycle(lookups).validate(creating(shoot_with()))


async def test_cluster_scoped_objects_have_no_namespace_to_check(lookups: FakeLookups) -> None:
    lookups.phases[""] = None
    await NamespaceLifecycle(lookups).validate(creating(a_profile()))
