"""The guide for registering a server also works in clusters that authorize or authenticate in an unusual way."""

from pathlib import Path

import pytest
import requests

from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.environment import quotaapi
from tests.helpers.kubernetes.register_guide import GUIDE, Site, apply_examples, errors_in
from tests.helpers.network.pki import Authority
from tests.helpers.server.process import GROUP_PATH

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

QUOTA = f"{GROUP_PATH}/namespaces/garden-trial/quotas/trial-project"


class WithoutRbac(RealCluster):
    omitted_flags: tuple[str, ...] = ("--authorization-mode=RBAC",)


def statuses_without_credentials(site: Site) -> list[int]:
    """Tries to read, raise and delete a quota at the server's own port."""
    url = f"https://localhost:{site.port}{QUOTA}"
    ca = site.files.cert.with_name("trusted.crt")
    ca.write_text(
        site.cluster.shell("kubectl get apiservice v1beta1.garden.sapcloud.io -o jsonpath={.spec.caBundle} | base64 -d")
    )
    raised = {"spec": {"metrics": {"gpu": "100"}}}
    merge = {"Content-Type": "application/merge-patch+json"}
    responses = (
        requests.get(url, verify=str(ca), timeout=60),
        requests.patch(url, json=raised, headers=merge, verify=str(ca), timeout=60),
        requests.delete(url, verify=str(ca), timeout=60),
    )
    return [response.status_code for response in responses]


def test_a_cluster_that_allows_everything_gets_the_examples_and_lets_no_stranger_in(
    kube_bin: Path, tmp_path: Path
) -> None:
    with (
        running_etcd(tmp_path / "etcd") as etcd,
        WithoutRbac(kube_bin, tmp_path / "cluster", etcd.endpoint, ["--authorization-mode=AlwaysAllow"]) as cluster,
    ):
        site = Site(cluster, tmp_path / "data")
        quotaapi(cluster, *site.register)
        with site.serving():
            cluster.shell(example(GUIDE, "check"))
            cluster.wait(lambda: b"shoots" in cluster.kubectl("api-resources", check=False).stdout)
            cluster.wait(lambda: cluster.kubectl("explain", "shoots", check=False).returncode == 0)
            errors = errors_in(apply_examples(cluster))

            statuses = statuses_without_credentials(site)

            quota = cluster.get("squota/trial-project", "-n", "garden-trial")

    assert statuses == [401, 401, 401]
    assert (quota["spec"]["metrics"]["gpu"], quota["metadata"].get("deletionTimestamp")) == ("0", None)
    (error,) = errors
    assert mentions(error, "exceeded quota: trial-project")


def test_the_front_proxys_ca_may_have_the_name_of_the_users_ca(kube_bin: Path, tmp_path: Path) -> None:
    with running_etcd(tmp_path / "etcd") as etcd:
        cluster = RealCluster(kube_bin, tmp_path / "cluster", etcd.endpoint)
        cluster.proxies = Authority(tmp_path / "namesake", "users-ca", identifiers=False)
        with cluster:
            site = Site(cluster, tmp_path / "data")
            quotaapi(cluster, *site.register)

            with site.serving():
                site.wait_until_working()
