"""`register` and `doctor` recognize a kube-apiserver that reports a version of GKE."""

import subprocess
from pathlib import Path

import pytest

from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.environment import quotaapi
from tests.helpers.kubernetes.register_guide import Site

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

BINDING = "quotaapi:cloudprofile-reader"


def test_doctor_reports_a_binding_that_register_would_not_create(kube_bin: Path, tmp_path: Path) -> None:
    version = subprocess.check_output([kube_bin / "kube-apiserver", "--version"], text=True, timeout=60).split()[-1]
    flags = [f"--version={version.split('-')[0].split('+')[0]}-gke.1"]
    with (
        running_etcd(tmp_path / "etcd") as etcd,
        RealCluster(kube_bin, tmp_path / "cluster", etcd.endpoint, flags) as cluster,
    ):
        site = Site(cluster, tmp_path / "data")
        quotaapi(cluster, *site.register)
        assert "subjects" not in cluster.get("clusterrolebinding", BINDING)
        assert not mentions(site.doctor().stdout, BINDING)

        cluster.kubectl("set", "subject", "clusterrolebinding", BINDING, "--group=system:authenticated")

        assert mentions(site.doctor().stdout, BINDING, "GKE", "--reader-groups")
