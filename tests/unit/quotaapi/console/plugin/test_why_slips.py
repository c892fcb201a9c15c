"""`why` doesn't mistake Kubernetes' own fields and kinds for slips."""

import pytest
from kubernetes import client

from quotaapi.console.plugin.why.slips import is_unknown_kind, slips_in

KINDS = [
    "CronJob", "DaemonSet", "Deployment", "HorizontalPodAutoscaler", "Job", "LimitRange", "PersistentVolumeClaim",
    "Pod", "ReplicaSet", "ReplicationController", "ResourceQuota", "Service", "StatefulSet",
]  # fmt: skip


@pytest.mark.parametrize("kind", KINDS)
def test_the_fields_in_the_client_librarys_models_are_known(kind: str) -> None:
    fields = getattr(client, f"V1{kind}Spec").attribute_map.values()

    assert list(slips_in({"apiVersion": "v1", "kind": kind, "spec": dict.fromkeys(fields)})) == []


def test_only_the_misspelled_field_of_a_pod_is_reported() -> None:
    spec = {"workloadRef": {}, "schedulingGroup": {}, "evictionResponders": [], "container": []}

    (slip,) = slips_in({"apiVersion": "v1", "kind": "Pod", "spec": spec})

    assert "spec.container " in slip


@pytest.mark.parametrize(("kind", "is_unknown"), [("Workload", False), ("PodGroup", False), ("PodGruop", True)])
def test_the_kinds_for_gang_scheduling_are_known(kind: str, is_unknown: bool) -> None:
    assert is_unknown_kind({"apiVersion": "scheduling.k8s.io/v1alpha2", "kind": kind}) is is_unknown
