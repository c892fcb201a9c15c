"""Events in the cluster: each once, also if the next leader reports the same again."""

from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from tests.helpers.clients.api import path_of
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.fakes.host_cluster import EVENTS, Cluster
from tests.helpers.objects.builders import a_binding, a_claim, a_profile, a_quota, a_shoot, a_worker
from tests.helpers.server.aggregated import Authorities, BehindCluster
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration


@pytest.fixture
def etcd_url(tmp_path: Path, the_cluster: Cluster) -> Iterator[str]:
    """An empty store for each test, since a leader reports on all that it finds. Earlier events are dropped."""
    the_cluster.events.clear()
    with running_etcd(tmp_path / "etcd") as etcd:
        yield etcd.endpoint


@pytest.fixture
def replicas(
    tmp_path: Path, authorities: Authorities, the_cluster: Cluster, cluster_kubeconfig: Path, etcd_url: str
) -> Iterator[tuple[BehindCluster, BehindCluster]]:
    """The first one leads."""
    the_cluster.calm()
    one, two = (
        BehindCluster(tmp_path / name, authorities=authorities, kubeconfig=cluster_kubeconfig, etcd_servers=etcd_url)
        for name in ("one", "two")
    )
    with one, two:
        yield one, two


def an_expiring(left: timedelta, name: str) -> Object:
    shoot = a_shoot(name=name)
    moment = datetime.now(UTC) + left
    shoot["metadata"]["annotations"] = {EXPIRATION: format_rfc3339(moment)}
    return shoot


def seen(cluster: Cluster) -> Counter[tuple[str, str, str, str]]:
    """How often each event exists."""
    return Counter(
        (e["involvedObject"]["kind"], e["involvedObject"]["name"], e["type"], e["reason"])
        for e in cluster.events.values()
    )


@pytest.mark.slow
async def test_each_event_is_created_once_across_changes_of_leader(replicas, authorities, the_cluster) -> None:
    one, two = replicas
    admin = authorities.users.client("root", "system:masters")
    for name in ("garden-trial", "garden-dev"):
        the_cluster.add_namespace(name)
    the_cluster.secrets.add(("garden-trial", "account"))

    async def ask(method: str, path: str, body: Object | None = None) -> Object:
        status, answer = await two.ask(path, pair=admin, method=method, body=body)
        assert status in (200, 201), answer
        found: Object = answer
        return found

    for obj in (
        a_profile(),
        a_quota(name="secret", metrics={"cpu": "10"}),
        a_quota(name="project", scope="project", metrics={"cpu": "20"}),
        a_binding(quotas=["secret", "project"]),
        an_expiring(timedelta(hours=72), "three-days"),
        an_expiring(timedelta(hours=24), "one-day"),
        an_expiring(timedelta(hours=1), "one-hour"),
    ):
        await ask("POST", path_of(obj), obj)
    near = await ask("POST", "namespaces/garden-dev/shoots", a_shoot(name="near"))
    secret = ("Quota", "secret", "Warning")
    await until(lambda: (*secret, "NearLimit") in seen(the_cluster))
    near["spec"]["cloud"]["aws"]["workers"] = [a_worker(maximum=2)]
    await ask("PUT", "namespaces/garden-dev/shoots/near", near)
    await until(lambda: (*secret, "Exhausted") in seen(the_cluster))

    expected = {
        (*secret, "NearLimit"),
        (*secret, "Exhausted"),
        ("Shoot", "three-days", "Warning", "ExpiresIn72Hours"),
        ("Shoot", "one-day", "Warning", "ExpiresIn24Hours"),
        ("Shoot", "one-hour", "Warning", "ExpiresIn1Hour"),
    }
    one.stop()
    await until(lambda: expected <= seen(the_cluster).keys())
    asked = the_cluster.asked[EVENTS]
    one.start()
    two.stop()
    await until(lambda: the_cluster.asked[EVENTS] >= asked + 4)

    status, answer = await one.ask("namespaces/garden-dev/shoots/near", pair=admin, method="DELETE")
    assert status == 200, answer
    await until(lambda: ("Quota", "secret", "Normal", "BelowThreshold") in seen(the_cluster))
    assert seen(the_cluster) == dict.fromkeys(expected | {("Quota", "secret", "Normal", "BelowThreshold")}, 1)


async def test_a_claim_causes_events_for_the_quota_owner_and_for_its_own_namespace(
    tmp_path, authorities, the_cluster, cluster_kubeconfig, etcd_url
) -> None:
    the_cluster.calm()
    admin = authorities.users.client("root", "system:masters")
    seats = "example.com/seats"
    for name in ("platform", "ci"):
        the_cluster.add_namespace(name)
    quotas = [
        a_quota(name=scope, namespace="platform", scope=scope, metrics={seats: limit}, selects={})
        for scope, limit in (("shared", "5"), ("project", "4"))
    ]

    def reported() -> set[tuple[str, str, str, str]]:
        return {
            (e["metadata"]["namespace"], e["involvedObject"]["kind"], e["reason"], e["message"])
            for e in list(the_cluster.events.values())
            if seats in e["message"]
        }

    with BehindCluster(
        tmp_path / "one", authorities=authorities, kubeconfig=cluster_kubeconfig, etcd_servers=etcd_url
    ) as server:
        for obj in (*quotas, a_claim(metrics={seats: "4"}, namespace="ci", binding=None)):
            status, answer = await server.ask(path_of(obj), pair=admin, method="POST", body=obj)
            assert status == 201, answer
        await until(lambda: len(reported()) >= 2)

    assert reported() == {
        ("platform", "Quota", "NearLimit", f"{seats} 4 of 5 (80%)"),
        ("ci", "QuotaUsage", "Exhausted", f"{seats} 4 of 4 (100%)"),
    }
