"""Users of a cluster with their roles, and objects of the core group."""

import subprocess
from pathlib import Path

from apis.meta.encoding.codec import encode_yaml
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.objects.builders import an_object

RBAC = "rbac.authorization.k8s.io"
DEFINITIONS = "customresourcedefinitions.apiextensions.k8s.io"


def person(cluster: RealCluster, name: str, *groups: str) -> Path:
    """A kubeconfig of a user without any rights."""
    return cluster.kubeconfig(name, cluster.users.client(name, *groups))


def user_with_role(cluster: RealCluster, namespace: str, role: str, name: str) -> Path:
    """A kubeconfig of a user with a ClusterRole in one namespace."""
    cluster.apply(_a_role_binding("RoleBinding", name, role, user=name, namespace=namespace))
    who = person(cluster, name)
    wait_allowed(cluster, who, "get", "shoots.garden.sapcloud.io", "-n", namespace)
    return who


def allow_everywhere(cluster: RealCluster, name: str, verb: str, resource: str) -> None:
    """Gives a user one permission in the whole cluster."""
    role = f"{name}-{verb}-{resource}"
    plural, _, group = resource.partition(".")
    rule = {"verbs": [verb], "resources": [plural], "apiGroups": [group]}
    cluster.apply(
        an_object("ClusterRole", name=role, rules=[rule]) | {"apiVersion": f"{RBAC}/v1"},
        _a_role_binding("ClusterRoleBinding", role, role, user=name),
    )
    wait_allowed(cluster, cluster.admin, verb, resource, f"--as={name}")


def _a_role_binding(kind: str, name: str, role: str, *, user: str, namespace: str = "") -> Object:
    reference = {"apiGroup": RBAC, "kind": "ClusterRole", "name": role}
    subjects = [{"apiGroup": RBAC, "kind": "User", "name": user}]
    binding = an_object(kind, name=name, namespace=namespace, roleRef=reference, subjects=subjects)
    return binding | {"apiVersion": f"{RBAC}/v1"}


def wait_allowed(cluster: RealCluster, who: Path, verb: str, resource: str, *more: str) -> None:
    """Wait until the authorizer has seen the binding. An earlier request would be denied, and the denial is cached."""
    cluster.wait(
        lambda: cluster.kubectl("auth", "can-i", verb, resource, *more, config=who, check=False).returncode == 0
    )


def refusal(done: subprocess.CompletedProcess[bytes]) -> str:
    assert done.returncode != 0, done.stdout
    return done.stderr.decode()


class Hands:
    """Runs kubectl as a user in a namespace. Methods return the error message, or an empty string on success."""

    def __init__(self, cluster: RealCluster, who: Path, namespace: str) -> None:
        self._cluster = cluster
        self._who = who
        self._namespace = namespace

    def __call__(self, *arguments: str, stdin: bytes = b"") -> str:
        done = self._cluster.kubectl(*arguments, "-n", self._namespace, config=self._who, stdin=stdin, check=False)
        return "" if done.returncode == 0 else done.stderr.decode()

    def create(self, obj: Object) -> str:
        return self("create", "-f", "-", stdin=encode_yaml(obj))

    def replace(self, obj: Object) -> str:
        return self("replace", "-f", "-", stdin=encode_yaml(obj))

    def label(self, what: str) -> str:
        return self("label", "--overwrite", what, "tried=it")


def hands(cluster: RealCluster, namespace: str, role: str) -> Hands:
    return Hands(cluster, user_with_role(cluster, namespace, role, f"{role}-{namespace}"), namespace)
