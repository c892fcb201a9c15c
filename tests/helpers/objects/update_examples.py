"""Example updates of metered objects, each marked with whether it can change the object's price.

The unit tests and the tests against a real kube-apiserver use the same examples.
"""

from typing import NamedTuple

from apis.meta.values import Object
from tests.helpers.objects.builders import a_core, a_pod


class Update(NamedTuple):
    """An update that applies the merge patch `patch` to the object `old`.

    If `expression` is set, the Meter uses it to compute the amount to charge.
    """

    resource: str
    old: Object
    patch: Object
    reaches_meter: bool
    expression: str = ""
    subresource: str = ""

    @property
    def meter_spec(self) -> Object:
        charge = {"metrics": f"{{'example.com/units': {self.expression}}}"}
        return {"charges": [charge]} if self.expression else {}


def _container(image: str = "none", cpu: str = "1") -> Object:
    container = {"name": "main", "image": image, "resources": {"requests": {"cpu": cpu}}}
    return {"spec": {"containers": [container]}}


def _gates(*names: str) -> Object:
    return {"spec": {"schedulingGates": [{"name": name} for name in names] or None}}


def _ports(*numbers: int) -> list[Object]:
    return [{"name": f"port-{number}", "port": number} for number in numbers]


def _labels(**labels: str) -> Object:
    return {"metadata": {"labels": labels}}


_POD = a_pod("old", "", {"cpu": "1"})
_POD["spec"]["automountServiceAccountToken"] = False
_GATED = _POD | {"spec": _POD["spec"] | _gates("a", "b")["spec"]}
_SERVICE = a_core("Service", "old", spec={"type": "ClusterIP", "ports": _ports(80)})
_NODE_PORT = a_core("Service", "old", spec={"type": "NodePort", "ports": _ports(80)})
_SIZE = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
_VOLUME = a_core("PersistentVolumeClaim", "old", spec=_SIZE)
_OWNER = {"apiVersion": "example.com/v1", "kind": "Owner", "name": "owner", "uid": "1", "controller": True}
_CONFIG = a_core("ConfigMap", "old")
_TIER = (
    "(object.metadata.?labels[?'tier'].orValue('') == 'gold' ? 2 : 1) * object.?spec.?activeDeadlineSeconds.orValue(1)"
)
_DEADLINE = {"activeDeadlineSeconds": 60}
_CLAIMS = "persistentvolumeclaims"

UPDATES = {
    "image": Update("pods", _POD, _container(image="other"), False),
    "resize": Update("pods", _POD, _container(cpu="2"), True, subresource="resize"),
    "first gate": Update("pods", _GATED, _gates("b"), False),
    "last gate": Update("pods", _GATED, _gates(), True),
    "label that is not read": Update("pods", _POD, _labels(role="primary"), False, _TIER),
    "label that is read": Update("pods", _POD, _labels(tier="gold"), True, _TIER),
    "image, a label is read": Update("pods", _POD, _container(image="other"), False, _TIER),
    "deadline that is read": Update("pods", _POD, {"spec": _DEADLINE}, True, _TIER),
    "selector": Update("services", _SERVICE, {"spec": {"selector": {"a": "b"}}}, False),
    "internal port": Update("services", _SERVICE, {"spec": {"ports": _ports(80, 81)}}, False),
    "node port": Update("services", _NODE_PORT, {"spec": {"ports": _ports(80, 81)}}, True),
    "type": Update("services", _SERVICE, {"spec": {"type": "LoadBalancer"}}, True),
    "binding": Update(_CLAIMS, _VOLUME, {"spec": {"volumeName": "disk"}}, False),
    "class": Update(_CLAIMS, _VOLUME, {"spec": {"storageClassName": "gold"}}, True),
    "first owner": Update(_CLAIMS, _VOLUME, {"metadata": {"ownerReferences": [_OWNER]}}, False),
    "data, only counted": Update("configmaps", _CONFIG, {"data": {"a": "b"}}, False),
    "data, with expressions": Update("configmaps", _CONFIG, {"data": {"a": "b"}}, True, _TIER),
}
