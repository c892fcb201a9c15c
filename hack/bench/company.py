"""The fictional company that the `--history` benchmark uses, with its namespaces, quotas and claims.

Three quotas apply to each namespace: the company's, a department's and a team's.
"""

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass

from hack.bench import clients, pods, workloads
from hack.bench.members import API, READY
from hack.bench.servers import Server
from hack.bench.workloads import API_VERSION, Object, Write

FIRST_TEAM = "department-0/team-0"
FIRST_TEAM_PATH = f"/apis/{API_VERSION}/namespaces/department-0/quotas/team-0"
POD = {
    "cost": "31415u",
    "count/pods": "1",
    "limits.cpu": "2",
    "limits.memory": "4Gi",
    "pods": "1",
    "requests.cpu": "750m",
    "requests.memory": "1536Mi",
}
"""The amounts that each claim requests."""

_COMPANY = "platform/company"
_CONNECTIONS = 25
_QUOTAS_PER_DEPARTMENT = 25
_LIMITS = {"requests.cpu": "1M", "requests.memory": "1Pi", "pods": "1M"}
_BUDGET = {"metrics": {"cost": "1G"}}


@dataclass(frozen=True, slots=True)
class TeamNamespace:
    """A namespace, and the team and department that it belongs to."""

    namespace: str
    team: str
    department: str

    @property
    def labels(self) -> dict[str, str]:
        return {"team": self.team, "department": self.department}

    @property
    def quotas(self) -> list[tuple[str, str]]:
        """The quotas that apply to the namespace, as pairs of a quota and its parent.

        Both are in the form `namespace/name`.
        """
        department = f"departments/{self.department}"
        return [(_COMPANY, ""), (department, _COMPANY), (f"{self.department}/{self.team}", department)]


@dataclass(frozen=True, slots=True)
class Company:
    """The size of the company. It needs at least three quotas, and at least one namespace for each team."""

    namespaces: int
    quotas: int
    claims_per_namespace: int

    @property
    def claims(self) -> int:
        return self.namespaces * self.claims_per_namespace

    def team_namespaces(self) -> Iterator[TeamNamespace]:
        departments = max(1, self.quotas // _QUOTAS_PER_DEPARTMENT)
        teams = self.quotas - departments - 1
        for number in range(self.namespaces):
            team = number * teams // self.namespaces
            department = team * departments // teams
            yield TeamNamespace(f"workspace-{number}", f"team-{team}", f"department-{department}")

    def manifests(self) -> list[Object]:
        """Returns the Namespaces."""
        return [workloads.old_namespace(workspace.namespace, workspace.labels) for workspace in self.team_namespaces()]

    def report_capacity(self, server: Server) -> None:
        """Creates the claims' MeteredCluster, with enough nodes for them."""
        path = f"{API}/meteredclusters"
        status = {
            "clusterUID": "east",
            "allocatable": {"cpu": str(self.claims), "memory": f"{2 * self.claims}Gi"},
            "meters": [{"name": "pods", "observedGeneration": 1, "conditions": [READY]}],
        }
        create = Write(path, workloads.manifest("MeteredCluster", "east", spec={}))
        asyncio.run(clients.send(server, [create, Write(f"{path}/east/status", {"status": status}, "PATCH")], 1))

    def create_quotas(self, server: Server) -> None:
        """Creates the Meter and the quotas, parents first."""
        everyone = {"matchExpressions": [{"key": "team", "operator": "Exists"}]}
        departments: dict[str, Write] = {}
        teams: dict[str, Write] = {}
        for workspace in self.team_namespaces():
            _, department, team = workspace.quotas
            of_department = {"matchLabels": {"department": workspace.department}}
            departments[workspace.department] = _quota(*department, of_department)
            teams[workspace.team] = _quota(*team, {"matchLabels": {"team": workspace.team}})
        first = [pods.METER, _quota(_COMPANY, "", everyone)]
        for writes in (first, departments.values(), teams.values()):
            asyncio.run(clients.send(server, writes, _CONNECTIONS))

    def create_claims(self, server: Server) -> None:
        """Creates the claims and marks them as running, as a meter does when pods are created and then start."""
        creates: list[Write] = []
        starts: list[Write] = []
        for number in range(self.claims_per_namespace):
            for workspace in self.team_namespaces():
                path = workloads.claims_in(workspace.namespace)
                name = f"web-{number}"
                creates.append(Write(path, _claim(workspace.namespace, name)))
                starts.append(Write(f"{path}/{name}/status", {"status": {"running": POD}}, "PATCH"))
        asyncio.run(clients.send(server, creates, _CONNECTIONS))
        asyncio.run(clients.send(server, starts, _CONNECTIONS))


def _quota(quota: str, parent: str, selector: Object) -> Write:
    spec = {"scope": "shared", "namespaceSelector": selector, "metrics": _LIMITS, "budget": _BUDGET}
    if parent:
        spec["parentRef"] = dict(zip(("namespace", "name"), parent.split("/"), strict=True))
    namespace, name = quota.split("/")
    return Write(f"/apis/{API_VERSION}/namespaces/{namespace}/quotas", workloads.manifest("Quota", name, spec=spec))


def _claim(namespace: str, name: str) -> Object:
    pod = {"cluster": "east", "resource": "pods", "namespace": namespace, "name": name}
    spec = {"metrics": POD, "objectRef": pod | {"workload": "Deployment/web"}}
    return workloads.manifest("QuotaClaim", name, spec=spec)
