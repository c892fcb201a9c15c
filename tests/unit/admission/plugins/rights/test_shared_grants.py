"""Who may delete a QuotaRequest."""

from collections.abc import Collection
from dataclasses import dataclass

import pytest

from admission.attributes import DeleteAttributes
from admission.cluster_lookups import NamespacePhase
from admission.plugins.rights.shared_grants import SharedGrants
from admission.quota.model.views import BindingView, QuotaView, quota_view
from apis.garden.v1beta1.quotas.quotarequest import QUOTA_REQUEST
from apis.meta.user import UserInfo
from tests.helpers.objects.builders import a_quota, a_request
from tests.helpers.status_errors import raises_status


@dataclass
class Case:
    """A delete that is refused, unless a field differs from its default."""

    scope: str = "shared"
    request_phase: str = "Granted"
    namespace_phase: NamespacePhase | None = NamespacePhase.ACTIVE
    user: str = "developer"

    async def bindings_of_quota(self, _namespace: str, _name: str) -> list[BindingView]:
        return []

    async def quotas(self, keys: Collection[str]) -> list[QuotaView]:
        return [quota_view(key, a_quota(scope=self.scope)) for key in keys]

    async def bindings_of_secret(self, _namespace: str, _name: str) -> list[BindingView]:
        return []

    async def may(self, user: UserInfo, verb: str, *target: str) -> bool:
        return (user.name, verb, *target[1:]) == ("approver", "approve", "quotas", "garden-trial", "quota")

    async def phase(self, _name: str) -> NamespacePhase | None:
        return self.namespace_phase

    async def annotation(self, _name: str, _key: str) -> None:
        return None

    async def delete(self) -> None:
        request = a_request() | {"status": {"phase": self.request_phase}}
        attributes = DeleteAttributes(QUOTA_REQUEST, "garden-dev", "request", UserInfo(self.user), request)
        await SharedGrants(self, self, self).validate(attributes)


@pytest.mark.parametrize("phase", [NamespacePhase.ACTIVE, NamespacePhase.UNKNOWN])
async def test_a_user_cannot_delete_a_grant_that_others_rely_on(phase: NamespacePhase) -> None:
    with raises_status(403, "approve", "garden-trial/quota"):
        await Case(namespace_phase=phase).delete()


@pytest.mark.parametrize(
    "case",
    [
        Case(user="approver"),
        Case(scope="project"),
        Case(request_phase="Pending"),
        Case(namespace_phase=NamespacePhase.TERMINATING),
        Case(namespace_phase=None),
    ],
    ids=str,
)
async def test_other_requests_can_be_deleted(case: Case) -> None:
    await case.delete()
