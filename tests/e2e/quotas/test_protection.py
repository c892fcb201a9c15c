"""Limits on lifetimes and the confirmation of deletions in a real cluster."""

from datetime import timedelta

import pytest

from admission.plugins.gardener.deletion_confirmation import CONFIRMS_DELETION
from apis.garden.v1beta1.gardener.shoot import CONFIRMATION, EXPIRATION
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.people import refusal, user_with_role
from tests.helpers.objects.builders import a_quota, a_shoot

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


def test_only_users_who_may_update_the_quota_can_exceed_its_lifetime(cluster: RealCluster, namespace: str) -> None:
    cluster.apply(a_quota(namespace=namespace, days=14), a_shoot(namespace=namespace))
    created = cluster.get("shoot", "shoot", "-n", namespace)["metadata"]["creationTimestamp"]
    end = parse_rfc3339(created) + timedelta(days=14)
    sponsor = user_with_role(cluster, namespace, "quotaapi:operator", "sponsor")
    people = {"member": user_with_role(cluster, namespace, "admin", "member"), "sponsor": sponsor}
    where = ("-n", namespace, "shoot", "shoot")

    def expire(who: str, later: timedelta) -> str:
        """Returns the error message, or an empty string on success."""
        value = f"{EXPIRATION}={format_rfc3339(end + later)}"
        done = cluster.kubectl("annotate", "--overwrite", *where, value, config=people[who], check=False)
        return refusal(done) if done.returncode else ""

    cluster.wait(lambda: not expire("member", -timedelta(hours=1)))
    assert not expire("member", timedelta())
    assert f"clusterLifetimeDays of quota {namespace}/quota" in expire("member", timedelta(hours=1))
    cluster.wait(lambda: not expire("sponsor", timedelta(days=300)))


def test_shoots_need_a_confirmed_deletion_unless_their_namespace_is_deleted(
    cluster: RealCluster, namespace: str
) -> None:
    cluster.kubectl("annotate", "namespace", namespace, f"{CONFIRMS_DELETION}=true")
    cluster.apply(*(a_shoot(name=name, namespace=namespace) for name in ("kept", "confirmed")))
    person = user_with_role(cluster, namespace, "admin", "careless")
    options = ("-n", namespace, "--wait=false")

    def delete(*what: str) -> str:
        done = cluster.kubectl("delete", "shoot", *what, *options, config=person, check=False)
        return refusal(done) if done.returncode else ""

    words = f'must have a "{CONFIRMATION}" annotation to delete (value "true")'
    cluster.wait(lambda: words in delete("kept", "--dry-run=server"))
    assert words in delete("--all")
    cluster.kubectl("annotate", "-n", namespace, "shoot", "confirmed", f"{CONFIRMATION}=true")
    assert not delete("confirmed")

    cluster.kubectl("delete", "namespace", namespace, "--wait=false")
    cluster.wait(lambda: not cluster.kubectl("get", "ns", namespace, check=False).stdout)
