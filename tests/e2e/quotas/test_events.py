"""Events of quotas and clusters in a real cluster: each once, also across a change of leader."""

from collections import Counter
from datetime import UTC, datetime, timedelta

import pytest

from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.group import GROUP
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.environment import Environment, wait_until_discovered
from tests.helpers.objects.builders import a_shoot, a_worker

pytestmark = pytest.mark.e2e


def expiring(name: str, namespace: str, hours: float) -> Object:
    shoot = a_shoot(name=name, namespace=namespace)
    moment = datetime.now(UTC) + timedelta(hours=hours)
    shoot["metadata"]["annotations"] = {EXPIRATION: format_rfc3339(moment)}
    return shoot


def expire_soon(cluster: RealCluster, namespace: str, name: str) -> None:
    """Gives a Shoot a date in the near future. If that passes before it is stored, a later one is tried."""
    for seconds in (1, 2, 4, 8, 16, 32, 64):
        due = f"{EXPIRATION}={(datetime.now(UTC) + timedelta(seconds=seconds)).isoformat()}"
        done = cluster.kubectl("annotate", "--overwrite", f"shoots.{GROUP}", name, "-n", namespace, due, check=False)
        if b"must be in the future" not in done.stderr:
            break
    assert done.returncode == 0, done.stderr


def events(cluster: RealCluster, namespace: str) -> Counter[tuple[str, str]]:
    """How often there is an event, by object and reason."""
    items = cluster.get("events", "-n", namespace)["items"]
    assert {item["source"]["component"] for item in items} <= {"quotaapi"}
    return Counter((item["involvedObject"]["name"], item["reason"]) for item in items)


def test_each_event_is_created_once_across_a_change_of_leader(environment: Environment, namespace: str) -> None:
    """The quota allows 20 cpus, of which the largest cluster has 10, and each of the others 2."""
    cluster = environment.cluster
    server = environment.server
    expected = {
        ("three-days", "ExpiresIn72Hours"),
        ("one-day", "ExpiresIn24Hours"),
        ("one-hour", "ExpiresIn1Hour"),
        ("expired", "Expired"),
        ("quota", "NearLimit"),
    }
    cluster.apply(
        expiring("three-days", namespace, 72),
        expiring("one-day", namespace, 24),
        expiring("one-hour", namespace, 1),
        a_shoot(name="expired", namespace=namespace),
        a_shoot(name="largest", namespace=namespace, workers=[a_worker(maximum=5)]),
    )
    expire_soon(cluster, namespace, "expired")
    # A replica that starts after the date would keep the Shoot for an hour.
    cluster.wait(lambda: {("quota", "NearLimit"), ("expired", "Expired")} <= events(cluster, namespace).keys())
    with environment.replica:
        server.kill9()
        try:
            # The next leader reports everything again that is recent.
            cluster.wait(lambda: expected <= events(cluster, namespace).keys())
        finally:
            server.start()
            wait_until_discovered(cluster)
        quotas = f"quotas.{GROUP}"
        relieved = ("quota", "BelowThreshold")
        cluster.kubectl("delete", f"shoots.{GROUP}", "largest", "-n", namespace)
        cluster.wait(lambda: relieved in events(cluster, namespace))

    assert events(cluster, namespace) == dict.fromkeys({*expected, relieved}, 1)
    described = cluster.kubectl("describe", quotas, "quota", "-n", namespace).stdout.decode()
    shown = [line.split()[:2] for line in described.partition("Events:")[2].splitlines()]
    assert ["Warning", "NearLimit"] in shown
    assert ["Normal", "BelowThreshold"] in shown
