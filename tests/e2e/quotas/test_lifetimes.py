"""With the shipped roles, a sponsor can give a cluster more time, and the project's admin can't."""

from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from uuid import uuid4

import pytest

from apis.garden.v1beta1.gardener.shoot import (
    CHOSEN_EXPIRATION,
    CREATION_TIME,
    EXPIRATION,
    REGULAR_EXPIRATION,
    SPENT_BUDGETS,
)
from apis.group import GROUP
from apis.meta.encoding.codec import encode
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from quotaapi.cli.kubectl_quota import main as kubectl_quota
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.people import Hands, person, user_with_role, wait_allowed
from tests.helpers.objects.builders import a_binding, a_core, a_quota, a_request, a_shoot

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

PRIVATE = "PrivateSecretBinding"
"""The kind of binding that the role `admin` may write."""

FAR = "2999-01-01T00:00:00Z"


@dataclass
class Project:
    """A project with a lifetime of 14 days. `sponsor` and `member` are kubeconfigs."""

    cluster: RealCluster
    name: str
    sponsor: Path
    member: Path

    def as_admin(self, *arguments: str, stdin: bytes = b"") -> str:
        return Hands(self.cluster, self.member, self.name)(*arguments, stdin=stdin)

    def apply_shoot(self, *flags: str) -> None:
        manifest = encode(a_shoot(namespace=self.name, binding_kind=PRIVATE))
        assert self.as_admin("apply", *flags, "-f", "-", stdin=manifest) == ""

    def metadata(self) -> Object:
        return dict(self.cluster.get("shoot", "shoot", "-n", self.name)["metadata"])

    def shows_day(self, day: int) -> bool:
        date = parse_rfc3339(self.metadata()["creationTimestamp"]) + timedelta(days=day)
        table = self.cluster.kubectl("get", "shoots", "-n", self.name, config=self.member).stdout.decode()
        return format_rfc3339(date) in table


@pytest.fixture
def project(cluster: RealCluster, namespace: str) -> Project:
    name = f"project-{uuid4().hex[:8]}"
    cluster.apply(
        a_core("Namespace", name),
        a_core("Secret", "account", name),
        a_quota(name="trial", namespace=namespace, scope="project", days=14),
        a_binding(namespace=name, kind=PRIVATE, quotas=["trial"], quota_namespace=namespace),
    )
    sponsor = person(cluster, f"sue-{name}")
    cluster.kubectl("create", "clusterrolebinding", name, "--clusterrole=quotaapi:operator", f"--user=sue-{name}")
    wait_allowed(cluster, sponsor, "update", f"quotas.{GROUP}", "-n", namespace)
    return Project(cluster, name, sponsor, user_with_role(cluster, name, "admin", f"ada-{name}"))


@pytest.mark.parametrize("mode", ["--server-side=false", "--server-side=true"])
def test_approved_days_move_the_date_and_applying_again_keeps_it(cluster, namespace, project: Project, mode) -> None:
    project.apply_shoot(mode)
    assert project.shows_day(14)
    request = a_request(namespace=project.name, quota="trial", days=30)
    request["spec"]["quotaRef"]["namespace"] = namespace
    assert project.as_admin("create", "-f", "-", stdin=encode(request)) == ""

    assert kubectl_quota([f"--kubeconfig={project.sponsor}", "approve", f"{project.name}/request", "--yes"]) == 0

    cluster.wait(lambda: project.shows_day(44))
    before = project.metadata()["annotations"]
    project.apply_shoot(mode)
    assert project.metadata()["annotations"] == before


@pytest.mark.parametrize("reason", ["lifetime", "budget"])
def test_only_the_sponsor_can_lift_an_expiration(cluster, namespace, project: Project, reason: str) -> None:
    project.apply_shoot()
    if reason == "budget":
        spec = {"clusterLifetimeDays": None, "budget": {"metrics": {"cpu": "1m"}, "whenSpent": "Expire"}}
        cluster.kubectl("patch", "squota/trial", "-n", namespace, "--type=merge", "-p", encode({"spec": spec}).decode())
        both = {SPENT_BUDGETS, REGULAR_EXPIRATION}
        cluster.wait(lambda: both & project.metadata()["annotations"].keys() == {SPENT_BUDGETS})
    before = project.metadata()["annotations"]
    annotate = ("annotate", "--overwrite", "shoot/shoot")
    unbind = ("patch", PRIVATE, "binding", "--type=merge", "-p", '{"quotas": []}')

    assert mentions(project.as_admin(*annotate, f"{EXPIRATION}={FAR}"), f"{namespace}/trial")
    assert mentions(project.as_admin(*annotate, f"{EXPIRATION}={FAR}", f"{CREATION_TIME}={FAR}"), f"{namespace}/trial")
    assert mentions(project.as_admin(*annotate, f"{EXPIRATION}=never"), "RFC 3339")
    for edits in (
        (f"{EXPIRATION}-", f"{SPENT_BUDGETS}-"),
        (f"{CHOSEN_EXPIRATION}={FAR}",),
        (f"{REGULAR_EXPIRATION}={FAR}", f"{SPENT_BUDGETS}={namespace}/trial={FAR}"),
    ):
        assert project.as_admin(*annotate, *edits) == ""
        assert project.metadata()["annotations"] == before
    for command in (unbind, ("delete", PRIVATE, "binding", "--wait=false")):
        assert mentions(project.as_admin(*command), "update", f"{namespace}/trial")

    assert Hands(cluster, project.sponsor, project.name)(*unbind) == ""
    cluster.wait(lambda: EXPIRATION not in project.metadata()["annotations"])
