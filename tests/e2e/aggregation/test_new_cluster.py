"""Objects with an owner survive a move to a new cluster, whose garbage collector doesn't know that owner."""

import shutil
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from apis.meta.unstructured import owners_of
from apis.meta.values import Object
from quotaapi.__main__ import main
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.environment import quotaapi, wait_until_discovered
from tests.helpers.kubernetes.register_guide import Site
from tests.helpers.objects.builders import a_binding, a_core, a_profile, a_quota, a_shoot

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

NAMESPACE = "garden-dev"
KINDS = "shoots.garden.sapcloud.io,quotas.garden.sapcloud.io"


class CollectingCluster(RealCluster):
    controllers: Sequence[str] = ("serviceaccount-token", "garbage-collector")


@contextmanager
def a_site(kube_bin: Path, directory: Path) -> Iterator[Site]:
    """Yields a registration in a cluster of its own, which has a ConfigMap `owner`."""
    directory.mkdir()
    with ExitStack() as at_exit:
        etcd = at_exit.enter_context(running_etcd(directory / "etcd"))
        cluster = at_exit.enter_context(CollectingCluster(kube_bin, directory / "cluster", etcd.endpoint))
        cluster.apply(a_core("Namespace", NAMESPACE), a_core("ConfigMap", "owner", NAMESPACE))
        site = Site(cluster, directory / "data")
        quotaapi(cluster, *site.register)
        yield site


@contextmanager
def serving(site: Site) -> Iterator[None]:
    with site.serving():
        site.wait_until_working()
        wait_until_discovered(site.cluster)
        yield


def replace_data(site: Site, command: str, file: Path) -> None:
    data = site.files.kubeconfig.parent
    shutil.rmtree(data / "etcd", ignore_errors=True)
    assert main([command, str(file), f"--data-dir={data}"]) == 0


def owned_objects(name: str, uid: str) -> Sequence[Object]:
    objects = (a_shoot(name), a_quota(name=name, namespace=NAMESPACE))
    for obj in objects:
        obj["metadata"]["ownerReferences"] = [{"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid}]
    return objects


def owners(cluster: RealCluster) -> list[tuple[str, list[str]]]:
    """Returns the name of each Shoot and Quota, with the uids of its owners."""
    items = cluster.get(KINDS, "-n", NAMESPACE)["items"]
    return [(obj["metadata"]["name"], [owner["uid"] for owner in owners_of(obj)]) for obj in items]


def collect_garbage(cluster: RealCluster) -> None:
    """Waits until a new garbage collector has gone through the Shoots and Quotas."""
    cluster.restart_controllers()
    for name in ("first-orphan", "second-orphan"):  # The first ones may be handled before the older objects.
        cluster.apply(*owned_objects(name, "missing"))
        cluster.wait(lambda: not any(name.endswith("orphan") for name, _ in owners(cluster)))


def test_owned_objects_survive_in_a_new_cluster_and_keep_their_owners_in_the_old_one(kube_bin, tmp_path) -> None:
    backups = {"import": tmp_path / "export.jsonl", "restore": tmp_path / "snapshot.db"}
    with a_site(kube_bin, tmp_path / "old") as site:
        cluster = site.cluster
        uid = cluster.get("configmap/owner", "-n", NAMESPACE)["metadata"]["uid"]
        with serving(site):
            cluster.apply(a_profile(), a_binding(quota_namespace=NAMESPACE), *owned_objects("owned", uid))
            for command, file in zip(("export", "backup"), backups.values(), strict=True):
                assert main([command, str(file), f"--data-dir={site.files.kubeconfig.parent}"]) == 0

        for command, file in backups.items():
            replace_data(site, command, file)
            with serving(site):
                assert owners(cluster) == [("owned", [uid])] * 2, command
                if command == "restore":  # This comes last, because the owner's uid is gone afterwards.
                    cluster.restart_controllers()
                    cluster.kubectl("delete", "configmap/owner", "-n", NAMESPACE)
                    cluster.wait(lambda: not owners(cluster))

    with a_site(kube_bin, tmp_path / "new") as site:
        for command, file in backups.items():
            replace_data(site, command, file)
            with serving(site):
                collect_garbage(site.cluster)
                assert owners(site.cluster) == [("owned", [])] * 2, command
