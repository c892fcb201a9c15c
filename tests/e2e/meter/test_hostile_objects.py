"""What one team has stored must not blind, stall or kill the meter for the others."""

from io import BytesIO

import pytest

from apis.meta.encoding.codec import encode
from tests.helpers.kubernetes.metering import a_definition, create_pod, pods_in
from tests.helpers.objects.builders import a_pod
from tests.helpers.server.process import peak_bytes

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

JSON = {"Content-Type": "application/json"}
BRIEF = {"Accept": "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"}
WIDGETS = "bulkywidgets"


def a_large_pod(name: str, namespace: str) -> bytes:
    """Returns a pod of 1.3 MB, which kube-apiserver serves as 7.8 MB."""
    pod = a_pod(name, namespace)
    pod["spec"]["containers"][0]["args"] = ["<" * 1_300_000]
    return encode(pod)


def a_pod_that_is_not_utf8(namespace: str) -> bytes:
    pod = a_pod("odd", namespace)
    fields: dict[str, object] = {"f:metadata": {"f:annotations": {"f:BYTE": {}}}}
    entry = {"manager": "a", "operation": "Apply", "apiVersion": "v1", "fieldsType": "FieldsV1"}
    pod["metadata"]["managedFields"] = [entry | {"fieldsV1": fields}]
    return encode(pod).replace(b"BYTE", b"\xff")


def a_large_widget(name: str) -> bytes:
    """Returns a custom resource of 400 KB that is nested too deeply for orjson."""
    metadata = {"name": name}
    widget = {"apiVersion": "example.com/v1", "kind": WIDGETS[:-1].title(), "metadata": metadata}
    spec = b'[%s%s,"%s"]' % (b"[" * 5000, b"]" * 5000, b"x" * 390_000)
    return encode(widget | {"spec": "SPEC"}).replace(b'"SPEC"', spec)


async def test_a_meter_starts_among_hostile_objects_and_releases_quota(cluster, metering, api) -> None:
    team = metering.team({"pods": "100"}, namespaces=2)
    hostile, other = team.namespaces
    definition = a_definition(WIDGETS)
    widgets = f"/apis/example.com/v1/namespaces/{hostile}/{WIDGETS}"
    cluster.apply(definition)
    cluster.kubectl("wait", "--for=condition=Established", f"crd/{WIDGETS}.example.com")

    async def store(path: str, body: bytes) -> bytes:
        async with cluster.session() as session, session.post(path, data=BytesIO(body), headers=JSON) as got:
            stored: bytes = await got.read()
            assert got.status == 201, stored[:500]
            return stored

    try:
        assert b"\xff" in await store(pods_in(hostile), a_pod_that_is_not_utf8(hostile))
        for number in range(32):
            await store(pods_in(hostile), a_large_pod(f"large-{number}", hostile))
        for number in range(100):
            await store(widgets, a_large_widget(f"large-{number}"))
        assert (await create_pod(api, a_pod("web", other))).status == 201

        (meter,) = metering.start("--reservation-timeout=2s")
        metering.enforce(team.meter(), team.meter(f"{WIDGETS}.example.com"))
        await team.until_used(api, {"pods": "34"})
        metering.wait_ready(f"{WIDGETS}.example.com")

        await store(pods_in(hostile), a_large_pod("reviewed", hostile))
        await api.request("DELETE", f"{pods_in(other)}/web")
        cluster.wait(lambda: not cluster.get("quotaclaims", "-n", other)["items"])
        await team.until_used(api, {"pods": "34"})
        assert peak_bytes(meter.pid) < 300_000_000
    finally:
        cluster.kubectl("delete", f"crd/{WIDGETS}.example.com", "--wait=false")
        async with cluster.session() as session, session.delete(pods_in(hostile), headers=BRIEF) as got:
            await got.read()
