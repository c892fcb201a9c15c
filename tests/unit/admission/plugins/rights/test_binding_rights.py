"""Who may lift a binding's quota. tests/e2e/permissions/test_binding_rights.py tries every kind of API request."""

from contextlib import nullcontext
from unittest.mock import AsyncMock

import pytest

from admission.attributes import Attributes, CreateAttributes, DeleteAttributes, UpdateAttributes
from admission.cluster_lookups import NamespacePhase
from admission.plugins.rights.binding_rights import BindingRights
from admission.quota.model.views import binding_view_of
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.gardener.secretbindings import CROSS_SECRET_BINDING
from apis.meta.user import UserInfo
from apis.meta.values import Object
from tests.helpers.objects.builders import a_binding
from tests.helpers.status_errors import raises_status

REQUEST = (CROSS_SECRET_BINDING, "garden-dev", "binding", UserInfo("member"))


async def expect(
    attributes: Attributes, *stored: Object, is_allowed: bool, phase: NamespacePhase | None = NamespacePhase.ACTIVE
) -> None:
    """Checks the decision for a user who may update only the quota `own`. A refusal must name the quota `trial`."""
    lookups = AsyncMock()
    lookups.may.side_effect = lambda _user, verb, *target: verb != "update" or target[-1] == "own"
    lookups.phase.return_value = phase
    lookups.bindings_of_secret.return_value = [
        binding_view_of(object_key("secretbindings", obj["metadata"]["namespace"], "old"), obj) for obj in stored
    ]
    with nullcontext() if is_allowed else raises_status(403, "update", "garden-trial/trial"):
        await BindingRights(lookups, lookups, lookups).validate(attributes)


@pytest.mark.parametrize(
    ("quotas", "is_allowed"),
    [([], False), (["own", "other"], False), (["trial", "own"], True), (["trial", "other"], True)],
)
async def test_only_removed_quotas_need_the_permission(quotas, is_allowed) -> None:
    update = UpdateAttributes(*REQUEST, a_binding(quotas=quotas), a_binding(quotas=["own", "trial"]))

    await expect(update, is_allowed=is_allowed)


async def test_a_member_can_neither_add_nor_remove_an_owner() -> None:
    plain = a_binding(quotas=["trial"])
    owned = a_binding(quotas=["trial"])
    owned["metadata"]["ownerReferences"] = [{"kind": "ConfigMap", "name": "trial"}]

    await expect(UpdateAttributes(*REQUEST, owned, plain), is_allowed=False)
    await expect(UpdateAttributes(*REQUEST, plain, owned), is_allowed=False)
    await expect(UpdateAttributes(*REQUEST, owned, owned), is_allowed=True)


@pytest.mark.parametrize(
    ("phase", "is_allowed"), [(NamespacePhase.ACTIVE, False), (NamespacePhase.TERMINATING, True), (None, True)]
)
async def test_deleting_a_namespace_frees_its_bindings_but_not_their_shoots(phase, is_allowed) -> None:
    binding = a_binding(quotas=["own", "trial"])

    await expect(DeleteAttributes(*REQUEST, binding), phase=phase, is_allowed=is_allowed)
    await expect(UpdateAttributes(*REQUEST, a_binding(), binding), phase=phase, is_allowed=False)


@pytest.mark.parametrize(
    ("namespace", "existing", "is_allowed"),
    [
        ("blue", {}, True),
        ("blue", {"blue": ["total", "own"]}, True),
        ("blue", {"blue": ["total", "trial"], "red": []}, False),
        ("blue", {"red": ["trial"], "garden-trial": []}, False),
        ("blue", {"red": ["trial"], "green": ["total"]}, True),
        ("garden-trial", {"red": ["trial"]}, True),
    ],
)
async def test_a_new_binding_needs_the_quotas_of_a_comparable_one(namespace, existing, is_allowed) -> None:
    new = a_binding(namespace=namespace, quotas=["total"])
    stored = [a_binding(namespace=name, quotas=quotas) for name, quotas in existing.items()]
    create = CreateAttributes(CROSS_SECRET_BINDING, namespace, "binding", UserInfo("member"), new)

    await expect(create, *stored, is_allowed=is_allowed)


@pytest.mark.parametrize(
    ("quota", "is_on_account", "is_allowed"), [("trial", False, False), ("trial", True, True), ("own", False, True)]
)
async def test_a_member_cannot_charge_their_own_account_to_a_sponsors_quota(quota, is_on_account, is_allowed) -> None:
    plain = a_binding(quota_namespace="garden-dev")
    charging = plain | {"quotas": a_binding(quotas=[quota])["quotas"]}
    stored = charging if is_on_account else plain

    await expect(CreateAttributes(*REQUEST, charging), stored, is_allowed=is_allowed)
    await expect(UpdateAttributes(*REQUEST, charging, plain), stored, is_allowed=is_allowed)
    await expect(UpdateAttributes(*REQUEST, charging, charging), is_allowed=True)
