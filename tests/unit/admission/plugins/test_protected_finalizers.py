"""A protected finalizer can't keep a shared cluster's meter from replacing a claim that a tenant has planted."""

from unittest.mock import AsyncMock, Mock

from admission.plugins.protected_finalizers import ProtectedFinalizers
from apis.meta.encoding.codec import Decoded
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions
from tests.builders import a_claim
from tests.fakes.registry_rig import USER
from tests.fakes.stored_registry import a_stored_registry
from tests.status_errors import raises_status


def without_finalizers(claim: Object) -> Object:
    return claim | {"metadata": claim["metadata"] | {"finalizers": []}}


async def test_only_a_meters_claim_loses_a_protected_finalizer_without_the_permission() -> None:
    plugin = ProtectedFinalizers(["gardener"], Mock(may=AsyncMock(return_value=False)))

    async with a_stored_registry(plugin.validate) as registry:
        claims = registry.served["quotaclaims"]
        for name in ("metered.planted", "own"):
            claim = a_claim(name, namespace="lab", binding=None)
            claim["metadata"]["finalizers"] = ["gardener"]
            await claims.create(USER, "lab", Decoded(claim), WriteOptions())

        await claims.patch(USER, "lab", "metered.planted", without_finalizers, WriteOptions())
        with raises_status(403, "quotaclaims/finalizers"):
            await claims.patch(USER, "lab", "own", without_finalizers, WriteOptions())
