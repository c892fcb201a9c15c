"""A Gardener project whose admin and sponsor have the shipped roles, and the tools that deploy its Shoot."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from uuid import uuid4

from apis.group import GROUP
from apis.meta.encoding.codec import encode
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.people import Hands, person, user_with_role, wait_allowed
from tests.helpers.kubernetes.workplace import Workplace, require
from tests.helpers.objects.builders import a_binding, a_core, a_profile, a_quota, a_shoot

PRIVATE = "PrivateSecretBinding"
"""The kind of binding that the role `admin` may write."""

TOOLS = {
    "apply": "kubectl apply -f chart/templates",
    "server-side": "kubectl apply --server-side -f chart/templates",
    "force": "kubectl apply --force -f chart/templates",
    "replace": "kubectl replace -f chart/templates",
    "helm": "helm upgrade --install {release} chart",
    "helm-client-side": "helm upgrade --install {release} chart --server-side=false",
    "helm-replace": "helm upgrade --install {release} chart --server-side=false --force-replace",
}


@dataclass
class Project:
    """A project whose quota `trial` is in `quota_namespace`. `sponsor` and `member` are kubeconfigs."""

    cluster: RealCluster
    name: str
    quota_namespace: str
    sponsor: Path
    member: Path
    folder: Path
    shoot_name: str = "shoot"

    def as_admin(self, *arguments: str, stdin: bytes = b"") -> str:
        return Hands(self.cluster, self.member, self.name)(*arguments, stdin=stdin)

    def manifest(self, *workers: Object, annotations: Object | None = None) -> Object:
        shoot = a_shoot(self.shoot_name, namespace=self.name, binding_kind=PRIVATE, workers=workers or None)
        if annotations:
            shoot["metadata"]["annotations"] = annotations
        return shoot

    def apply_shoot(self, *flags: str) -> None:
        assert self.as_admin("apply", *flags, "-f", "-", stdin=encode(self.manifest())) == ""

    def deploy(self, tool: str, obj: Object, *, flags: str = "", status: int = 0) -> str:
        """Deploys a manifest as the project's admin with one of the `TOOLS`, and returns the tool's output."""
        require(TOOLS[tool].split()[0])
        admin = Workplace(self.folder, self.member, self.name)
        admin.write("chart/Chart.yaml", {"apiVersion": "v2", "name": "shoot", "version": "1.0.0"})
        admin.write("chart/templates/object.yaml", obj)
        return admin.run(f"{TOOLS[tool].format(release=self.shoot_name)} {flags} -n {self.name}", status=status)

    def edit_quota(self, **spec: object) -> None:
        patch = ("patch", "squota/trial", "--type=merge", "-p", encode({"spec": spec}).decode())
        assert Hands(self.cluster, self.sponsor, self.quota_namespace)(*patch) == ""

    def shoot(self) -> Object:
        return self.cluster.get("shoot", self.shoot_name, "-n", self.name)

    def metadata(self) -> Object:
        return dict(self.shoot()["metadata"])

    def day(self, day: float) -> str:
        """Returns the time at which the Shoot is `day` days old."""
        return format_rfc3339(parse_rfc3339(self.metadata()["creationTimestamp"]) + timedelta(days=day))

    def shows_day(self, day: int) -> bool:
        table = self.cluster.kubectl("get", "shoots", "-n", self.name, config=self.member).stdout.decode()
        return self.day(day) in table


@contextmanager
def a_project(cluster: RealCluster, folder: Path) -> Iterator[Project]:
    """Creates a project with a quota of 200 CPUs and a lifetime of 14 days."""
    name = f"project-{uuid4().hex[:8]}"
    quota_namespace = f"sponsor-of-{name}"
    cluster.apply(
        a_profile(),
        a_core("Namespace", quota_namespace),
        a_core("Namespace", name),
        a_core("Secret", "account", name),
        a_quota(name="trial", namespace=quota_namespace, scope="project", metrics={"cpu": "200"}, days=14),
        a_binding(namespace=name, kind=PRIVATE, quotas=["trial"], quota_namespace=quota_namespace),
    )
    sponsor = person(cluster, f"sue-{name}")
    cluster.kubectl("create", "clusterrolebinding", name, "--clusterrole=quotaapi:operator", f"--user=sue-{name}")
    wait_allowed(cluster, sponsor, "update", f"quotas.{GROUP}", "-n", quota_namespace)
    member = user_with_role(cluster, name, "admin", f"ada-{name}")
    yield Project(cluster, name, quota_namespace, sponsor, member, folder)
    cluster.vacate(name, quota_namespace)
