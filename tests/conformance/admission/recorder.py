"""Records kube-apiserver's outcomes of all exchanges.

KUBE_BIN=/folder/with/kube-apiserver python -m tests.conformance.admission.recorder
"""

import base64
import os
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import requests

from apis.garden.v1beta1.register import CLOUD_PROFILE, SHOOT
from apis.meta.encoding.codec import encode
from apis.meta.openapi.schemas import V3, schema_of
from apis.meta.resource import Resource
from apis.meta.values import Object
from tests.conformance.admission.exchange import Write
from tests.conformance.admission.outcomes import comparable, write_recording
from tests.conformance.admission.playback import NAMESPACES, Playback, server_arguments, with_audit_annotations
from tests.conformance.admission.policy_exchanges import PARAMS
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.fakes.webhooks import WAIT_SECONDS, WebhookServer
from tests.helpers.kubernetes.cluster import RealCluster


class _RecordedCluster(RealCluster):
    controllers: Sequence[str] = ("namespace",)

    def _api_server(self, port: int) -> Sequence[str]:
        return (*super()._api_server(port), *server_arguments(self._directory))


def _definition(resource: Resource) -> Object:
    """A CustomResourceDefinition with the schema that this server publishes."""
    version = {
        "name": resource.version,
        "served": True,
        "storage": True,
        "subresources": {"status": {}} if resource.has_status else {},
        "schema": {"openAPIV3Schema": _structural(schema_of(resource.schema.declaration, V3))},
    }
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{resource.plural}.{resource.group}"},
        "spec": {
            "group": resource.group,
            "scope": "Namespaced" if resource.namespaced else "Cluster",
            "names": {"kind": resource.kind, "plural": resource.plural},
            "versions": [version],
        },
    }


def _structural(schema: Any) -> Any:
    """Custom resources have another notation for quantities."""
    if not isinstance(schema, dict):
        return schema
    if schema.keys() & {"allOf", "oneOf", "$ref"}:
        return {"x-kubernetes-int-or-string": True}
    return {key: _structural(item) for key, item in schema.items()}


def _plural(obj: Object) -> str:
    return f"{obj['kind'].lower()}s".replace("policys", "policies")


def _create(playback: Playback, url: str, obj: Object) -> None:
    path = "/api/v1" if obj["apiVersion"] == "v1" else f"/apis/{obj['apiVersion']}"
    if namespace := obj["metadata"].get("namespace"):
        path += f"/namespaces/{namespace}"
    response = playback.post(f"{url}{path}/{_plural(obj)}", json=obj, timeout=WAIT_SECONDS)
    assert response.ok, response.text


def _store(etcd_url: str, obj: Object) -> None:
    pair = {"key": f"/kube/{_plural(obj)}/{obj['metadata']['name']}".encode(), "value": encode(obj)}
    body = {name: base64.b64encode(pem).decode() for name, pem in pair.items()}
    requests.post(f"{etcd_url}/v3/kv/put", json=body, timeout=WAIT_SECONDS).raise_for_status()


def _record(directory: Path) -> dict[str, Object]:
    with (
        running_etcd(directory / "etcd") as etcd,
        WebhookServer(directory) as webhooks,
        _RecordedCluster(Path(os.environ["KUBE_BIN"]), directory, etcd.endpoint) as cluster,
        Playback(cluster.url, cluster.kube.path, webhooks) as playback,
    ):
        for obj in (_definition(CLOUD_PROFILE), _definition(SHOOT), *NAMESPACES, *PARAMS):
            _create(playback, cluster.url, obj)
        cluster.wait(lambda: playback.write("params", Write("GET", "shoots")).ok)
        playback.create_existing()
        for exchange, obj in playback.configurations():
            if exchange.unchecked:
                _store(etcd.endpoint, obj)
            else:
                _create(playback, cluster.url, obj)
        outcomes = playback.outcomes()
    return with_audit_annotations(outcomes, directory)


def main() -> None:
    with tempfile.TemporaryDirectory() as directory:
        outcomes = _record(Path(directory))
    write_recording({name: comparable(name, outcome) for name, outcome in outcomes.items()})


if __name__ == "__main__":
    main()
