"""A kube-apiserver with the company's namespaces and users. A stand-alone server would let everyone see everything."""

import json  # noqa: TID251 -- a comparison must not depend on this checkout's codec
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from hack.bench import etcd_keys, servers, workloads
from hack.bench.cluster import Cluster, wait
from hack.bench.company import Company, TeamNamespace
from hack.bench.servers import Etcd, Server
from hack.bench.workloads import API_VERSION, Object
from tests.helpers.network.ports import reserved_port

_RBAC = "rbac.authorization.k8s.io/v1"


class Person(NamedTuple):
    """A user, and the namespace in which they work. The administrator has none."""

    name: str
    home: str = ""


ADMINISTRATOR = Person("administrator")
DEPARTMENT_ADMIN = Person("department admin", "department-0")
TEAM_MEMBER = Person("team member", "workspace-0")


class CompanyCluster(Cluster):
    """A cluster in which a checkout is registered. `serving` runs its server on the etcd `store`."""

    def __init__(self, checkout: Path, company: Company, store: Etcd, running: ExitStack) -> None:
        super().__init__(running)
        self._program = str(checkout / ".venv/bin/quotaapi")
        self._store = store
        self._port = reserved_port()
        self._register(self._program, self._port, store.directory)
        self._store_namespaces(company.manifests())
        for name in {"platform", "departments", *(workspace.department for workspace in company.team_namespaces())}:
            self.request("POST", "/api/v1/namespaces", workloads.namespace(name, {}))
        self._grant_roles()

    @contextmanager
    def serving(self, name: str, flags: Sequence[str]) -> Iterator[Server]:
        """Runs the server, and yields it once kube-apiserver forwards requests to it."""
        store = self._store
        url = f"https://127.0.0.1:{self._port}"
        command = [*self._serve_command(self._program, self._port, store), *flags]
        with servers.process(command, store.directory / "server.log", f"{url}/readyz") as pid:
            wait("the group is served", lambda: servers.is_healthy(f"{self.api.url}/apis/{API_VERSION}"))
            yield Server(name, pid, url, store.directory, store, ())

    def appoint_lead(self, person: Person, home: TeamNamespace) -> None:
        """Lets a user view one namespace, and read the reports of its team's quota."""
        rule = {
            "apiGroups": [API_VERSION.partition("/")[0]],
            "resources": ["quotas/usage", "quotas/bill", "quotas/refusals"],
            "resourceNames": [home.team],
            "verbs": ["get"],
        }
        role = workloads.manifest("ClusterRole", home.team, api_version=_RBAC, rules=[rule])
        self.request("POST", f"/apis/{_RBAC}/clusterroles", role)
        self._bind(person, home.team, home.department)
        self._bind(person, "quotaapi:view", home.namespace)

    def _store_namespaces(self, manifests: Sequence[Object]) -> None:
        """Writes directly to etcd, because the API would replace the namespaces' uids and creation times."""
        pairs = (
            (f"namespaces/{manifest['metadata']['name']}", json.dumps(manifest).encode()) for manifest in manifests
        )
        etcd_keys.put_all(self.api.etcd, pairs)

    def _grant_roles(self) -> None:
        department = {"apiGroups": [API_VERSION.partition("/")[0]], "resourceNames": [DEPARTMENT_ADMIN.home]}
        reports = [f"quotas/{name}" for name in ("usage", "bill", "refusals", "requests")]
        rules = [
            department | {"resources": ["quotas"], "verbs": ["divide"]},
            department | {"resources": reports, "verbs": ["get"]},
        ]
        role = workloads.manifest("ClusterRole", "divide", api_version=_RBAC, rules=rules)
        self.request("POST", f"/apis/{_RBAC}/clusterroles", role)
        self._bind(ADMINISTRATOR, "cluster-admin")
        self._bind(DEPARTMENT_ADMIN, "divide", "departments")
        self._bind(DEPARTMENT_ADMIN, "quotaapi:department-admin", DEPARTMENT_ADMIN.home)
        self._bind(TEAM_MEMBER, "quotaapi:view", TEAM_MEMBER.home)
        self._bind(TEAM_MEMBER, "quotaapi:edit", TEAM_MEMBER.home)

    def _bind(self, person: Person, role: str, namespace: str = "") -> None:
        binding = workloads.manifest(
            "RoleBinding" if namespace else "ClusterRoleBinding",
            f"bench:{role}",
            api_version=_RBAC,
            roleRef={"kind": "ClusterRole", "name": role},
            subjects=[{"kind": "User", "name": person.name}],
        )
        collection = f"namespaces/{namespace}/rolebindings" if namespace else "clusterrolebindings"
        self.request("POST", f"/apis/{_RBAC}/{collection}", binding)
