"""Helpers for the tests that create objects in the registry."""

import pytest

from apis.meta.encoding.codec import Decoded
from apis.meta.errors import StatusError
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions
from tests.helpers.in_process.registry_rig import NAMESPACE, USER, Rig
from tests.helpers.objects.builders import a_quota


def quota(name: str = "a", **metadata: object) -> Object:
    obj = a_quota(name=name, namespace=NAMESPACE)
    obj["metadata"] |= metadata
    return obj


async def refused(rig: Rig, obj: object, **options: object) -> StatusError:
    with pytest.raises(StatusError) as caught:
        await rig.store.create(USER, rig.namespace, Decoded(obj), WriteOptions(**options))  # type: ignore[arg-type]
    return caught.value
