"""A kube-apiserver with the company's namespaces and users."""

from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from hack.bench import workloads
from hack.bench.company import TeamNamespace
from hack.bench.registered_cluster import RBAC, Person, RegisteredCluster
from hack.bench.servers import Etcd
from hack.bench.workloads import API_VERSION, Object

DEPARTMENT_ADMIN = Person("department admin", "department-0")
TEAM_MEMBER = Person("team member", "workspace-0")


class CompanyCluster(RegisteredCluster):
    """A cluster with the company's roles. `namespaces` are those of its teams."""

    def __init__(self, checkout: Path, namespaces: Sequence[Object], store: Etcd, running: ExitStack) -> None:
        super().__init__(checkout, namespaces, store, running)
        departments = {namespace["metadata"]["labels"]["department"] for namespace in namespaces}
        for name in {"platform", "departments", *departments}:
            self.request("POST", "/api/v1/namespaces", workloads.namespace(name, {}))
        self._grant_roles()

    def appoint_lead(self, person: Person, home: TeamNamespace) -> None:
        """Lets a user view one namespace, and read the reports of its team's quota."""
        rule = {
            "apiGroups": [API_VERSION.partition("/")[0]],
            "resources": ["quotas/usage", "quotas/bill", "quotas/refusals"],
            "resourceNames": [home.team],
            "verbs": ["get"],
        }
        role = workloads.manifest("ClusterRole", home.team, api_version=RBAC, rules=[rule])
        self.request("POST", f"/apis/{RBAC}/clusterroles", role)
        self.bind(person, home.team, home.department)
        self.bind(person, "quotaapi:view", home.namespace)

    def _grant_roles(self) -> None:
        department = {"apiGroups": [API_VERSION.partition("/")[0]], "resourceNames": [DEPARTMENT_ADMIN.home]}
        reports = [f"quotas/{name}" for name in ("usage", "bill", "refusals", "requests")]
        rules = [
            department | {"resources": ["quotas"], "verbs": ["divide"]},
            department | {"resources": reports, "verbs": ["get"]},
        ]
        role = workloads.manifest("ClusterRole", "divide", api_version=RBAC, rules=rules)
        self.request("POST", f"/apis/{RBAC}/clusterroles", role)
        self.bind(DEPARTMENT_ADMIN, "divide", "departments")
        self.bind(DEPARTMENT_ADMIN, "quotaapi:department-admin", DEPARTMENT_ADMIN.home)
        self.bind(TEAM_MEMBER, "quotaapi:view", TEAM_MEMBER.home)
        self.bind(TEAM_MEMBER, "quotaapi:edit", TEAM_MEMBER.home)
