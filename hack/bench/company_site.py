"""Installs one checkout for the fictional company."""

from contextlib import ExitStack
from pathlib import Path

from hack.bench.company import FIRST_TEAM_PATH, Company
from hack.bench.company_cluster import CompanyCluster
from hack.bench.report import say
from hack.bench.site import Site


class CompanySite(Site):
    """A site that contains the company's quotas and claims."""

    def __init__(self, name: str, checkout: Path, company: Company, running: ExitStack) -> None:
        super().__init__(name, checkout, running)
        self.company = company
        say(f"{name}: creating {company.quotas:,} quotas")
        company.create_quotas(self.server)
        company.report_capacity(self.server)
        # The namespaces are only added now, so that each joins its three quotas in a single step.
        self._namespaces = company.manifests()
        self.restart()
        with self.measured("creating and starting all claims"):
            company.create_claims(self.server)

    def measure_selector_edit(self) -> None:
        """Measures an edit that takes one namespace out of a team's quota, and then undoes it."""
        namespace = next(self.company.team_namespaces()).namespace
        excluded = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": [namespace]}
        with self.measured("editing a selector", repeats=2):
            for expressions in ([excluded], None):
                patch = {"spec": {"namespaceSelector": {"matchExpressions": expressions}}}
                self.request("PATCH", FIRST_TEAM_PATH, patch)
                self.wait_quiet()

    def join_cluster(self) -> CompanyCluster:
        """Puts the server behind a kube-apiserver from now on."""
        return self.join(CompanyCluster)
