"""Which workload a pod belongs to."""

import pytest

from apis.kubernetes.workloads import belongs_to


@pytest.mark.parametrize(
    ("controller", "workload", "expected"),
    [
        ("ReplicaSet/web-5d4f", "Deployment/web", True),
        ("ReplicaSet/web-5d4f", "ReplicaSet/web-5d4f", True),
        ("ReplicaSet/web-5d4f", "Rollout/web", False),
        ("ReplicaSet/web-api-5d4f", "Deployment/web", False),
        ("ReplicaSet/web-canary", "Deployment/web", False),
        ("Job/backup-29876543", "CronJob/backup", True),
        ("Job/backup-29876543", "Job/backup-29876543", True),
        ("Job/backup-check", "CronJob/backup", False),
        ("StatefulSet/web", "DaemonSet/web", False),
        ("StatefulSet/web", "Pod/web-0", True),
        ("StatefulSet/web", "Pod/web-1", False),
    ],
)
def test_a_similar_name_does_not_make_a_pod_part_of_a_workload(controller: str, workload: str, expected: bool) -> None:
    kind, name = workload.split("/")
    controller_kind, controller_name = controller.split("/")
    owners = [{"kind": kind, "name": name}, {"kind": controller_kind, "name": controller_name, "controller": True}]
    pod = {"metadata": {"name": "web-0", "labels": {"pod-template-hash": "5d4f"}, "ownerReferences": owners}}

    assert belongs_to(pod, {"kind": kind, "metadata": {"name": name}}) is expected
