"""Helpers for the tests that update objects in the registry."""

from apis.meta.encoding.codec import decode_json
from apis.meta.errors import StatusError
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import Written
from tests.helpers.in_process.registry_rig import NAMESPACE, Rig
from tests.helpers.objects.builders import a_quota


def quota(name: str = "a", cpu: str = "10", **metadata: object) -> Object:
    obj = a_quota(name=name, namespace=NAMESPACE, metrics={"cpu": cpu})
    obj["metadata"] |= metadata
    return obj


async def a_rig(**metadata: object) -> tuple[Rig, Object]:
    """A registry with one quota `a`, and that quota."""
    rig = Rig()
    written = await rig.create(quota(**metadata))  # type: ignore[arg-type]
    return rig, shown(written)


def shown(written: Written) -> Object:
    obj: Object = decode_json(written.json()).value
    return obj


def causes(error: StatusError) -> list[tuple[str, str]]:
    return [(c["field"], c["message"]) for c in error.status()["details"]["causes"]]
