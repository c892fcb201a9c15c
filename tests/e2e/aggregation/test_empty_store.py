"""A registered server doesn't serve an empty store, because Kubernetes would delete everything that Shoots own."""

import asyncio
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from apis.meta.values import Object
from storage.etcd.embedded import running_endpoint
from tests.helpers.etcd.filling import set_alarm
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.environment import quotaapi, wait_until_discovered
from tests.helpers.kubernetes.register_guide import Site
from tests.helpers.objects.builders import a_binding, a_core, a_profile, a_shoot
from tests.helpers.server.process import GROUP_PATH

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

NAMESPACE = "garden-dev"
SHOOT = f"{GROUP_PATH}/namespaces/{NAMESPACE}/shoots/shoot"


class CollectingCluster(RealCluster):
    controllers: Sequence[str] = ("serviceaccount-token", "garbage-collector")


@pytest.fixture
def etcd_url(tmp_path: Path) -> Iterator[str]:
    with running_etcd(tmp_path / "etcd") as etcd:
        yield etcd.endpoint


@pytest.fixture
def cluster(kube_bin: Path, tmp_path: Path, etcd_url: str) -> Iterator[RealCluster]:
    with CollectingCluster(kube_bin, tmp_path / "cluster", etcd_url) as started:
        yield started


def a_secret(name: str, *owners: Object) -> Object:
    secret = a_core("Secret", name, NAMESPACE)
    secret["metadata"]["ownerReferences"] = [
        {
            "apiVersion": owner["apiVersion"],
            "kind": owner["kind"],
            "name": owner["metadata"]["name"],
            "uid": owner["metadata"].get("uid", f"missing-{owner['kind']}"),
        }
        for owner in owners
    ]
    return secret


def secrets(cluster: RealCluster) -> set[str]:
    return {secret["metadata"]["name"] for secret in cluster.get("secrets", "-n", NAMESPACE)["items"]}


def read_shoot(cluster: RealCluster) -> tuple[int, str]:
    """Returns the response's status code and body. Unlike kubectl, it doesn't retry a 503 for ten seconds."""

    async def read() -> tuple[int, str]:
        async with cluster.session() as session, session.get(SHOOT) as response:
            return response.status, await response.text()

    return asyncio.run(read())


def wait_for_collector(cluster: RealCluster, missing_owner: Object) -> None:
    """Waits until the garbage collector has checked the owners of the Secrets."""
    for name in ("first-orphan", "second-orphan"):  # The first one may be handled before the older Secrets.
        cluster.apply(a_secret(name, missing_owner))
        cluster.wait(lambda: not any(secret.endswith("orphan") for secret in secrets(cluster)))


def test_what_a_shoot_owns_survives_a_restart_without_the_etcd_flag(cluster, etcd_url, tmp_path) -> None:
    site = Site(cluster, tmp_path / "data")
    quotaapi(cluster, *site.register)
    with site.serving(f"--etcd-servers={etcd_url}"):
        wait_until_discovered(cluster)
        site.wait_until_working()
        cluster.apply(a_core("Namespace", NAMESPACE), a_profile(), a_binding(quota_namespace=NAMESPACE), a_shoot())
        shoot = cluster.get("shoot/shoot", "-n", NAMESPACE)
        cluster.apply(a_secret("credentials", shoot))
        cluster.restart_controllers()
        wait_for_collector(cluster, a_shoot("missing"))

    log = tmp_path / "server.log"
    with log.open("wb") as output, site.serving(log=output):
        cluster.wait(lambda: any(reason in read_shoot(cluster)[1] for reason in ("WrongStore", "NotFound")))
        # A second, missing owner makes the collector look up the Shoot now, rather than after its watch's backoff.
        missing = a_core("ConfigMap", "missing")
        cluster.apply(a_secret("credentials", shoot, missing))
        wait_for_collector(cluster, missing)

        assert secrets(cluster) == {"credentials"}
        assert read_shoot(cluster)[0] == 503
        report = site.doctor()
        assert report.returncode == 1
        assert mentions(report.stdout, "--etcd-servers", "--data-dir", "delete configmap quotaapi-store")
        assert not mentions(report.stdout, "Start the server")
        # The server only logs this advice when it next reads the ConfigMap, which can take three seconds.
        advice = ("--etcd-servers", "kubectl -n quotaapi delete configmap quotaapi-store")
        cluster.wait(lambda: mentions(log.read_text(), *advice))

    copy = shutil.copy(site.files.kubeconfig, tmp_path / "renamed.yaml")
    certificate = (f"--tls-cert-file={site.files.cert}", f"--tls-private-key-file={site.files.key}")
    with site.serving(f"--kubeconfig={copy}", *certificate):
        cluster.wait(lambda: any(reason in read_shoot(cluster)[1] for reason in ("WrongStore", "NotFound")))
        assert read_shoot(cluster)[0] == 503

    with site.serving(f"--etcd-servers={etcd_url}"):
        cluster.wait(lambda: read_shoot(cluster)[0] == 200)

    quotaapi(cluster, "unregister")
    fresh = Site(cluster, tmp_path / "fresh")
    quotaapi(cluster, *fresh.register)
    with fresh.serving():
        fresh.wait_until_working()

        # The doctor has no pod to ask about this server's etcd either.
        asyncio.run(set_alarm(running_endpoint(tmp_path / "fresh" / "etcd") or "", "ACTIVATE"))
        cluster.wait(lambda: (report := fresh.doctor()).returncode == 1 and mentions(report.stdout, "CORRUPT"))
