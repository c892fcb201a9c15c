"""A team lead finds out why a Job was refused, and what costs the most, in Chromium and with the plugin.

The lead has `edit` in `vision-dev`, and the guide's Role for the team's quota. Both answers are in `vision-prod`.
"""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from quotaapi.cli.kubectl_quota import main as kubectl_quota
from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.applications import a_workload, pod_spec_of
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.environment import served
from tests.helpers.kubernetes.metering import Metering, Team, create_namespaces
from tests.helpers.kubernetes.people import person, wait_allowed
from tests.helpers.objects.builders import a_core, a_job_claim, a_meter, a_quota
from tests.helpers.ui.browser import chromium
from tests.helpers.ui.installation import running_ui

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

GPU = "requests.nvidia.com/gpu"
TEAMS = {"vision": ["vision-dev", "vision-prod"], "speech": ["speech"]}


@pytest.fixture(scope="module")
def lead(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The lead's kubeconfig. The guide's names are fixed, so the cluster isn't shared with other tests."""
    directory = tmp_path_factory.mktemp("lead")
    with (
        running_etcd(directory / "etcd") as etcd,
        RealCluster(kube_bin, directory / "cluster", etcd.endpoint) as cluster,
        served(cluster, directory, etcd.endpoint),
        closing(Metering(cluster, directory)) as metering,
    ):
        add_teams(cluster)
        metering.start()
        metering.enforce(a_meter(namespaceSelector={"matchExpressions": [{"key": "team", "operator": "Exists"}]}))
        for namespace in ("vision-prod", "speech"):
            job = a_workload("Job", "sweep")
            job["metadata"]["namespace"] = namespace
            pod_spec_of(job)["containers"][0]["resources"] = {"limits": {"nvidia.com/gpu": "4"}}
            cluster.apply(job)
        cluster.shell(example("docs/tasks/roles.md", "team-reports"))
        cluster.kubectl("create", "rolebinding", "team", "-n", "vision-dev", "--clusterrole=edit", "--group=vision")
        config = person(cluster, "lea", "vision")
        wait_allowed(cluster, config, "list", "appliedquotas", "-n", "vision-dev")
        cluster.wait(lambda: len(cluster.get("refusals", "-A")["items"]) >= len(TEAMS))
        yield config


def add_teams(cluster: RealCluster) -> None:
    """Adds two teams that use 6 of their 8 GPUs. Without a kubelet, pods cost nothing, so claims stand in for them."""
    cluster.apply(a_core("Namespace", "research"))
    for team, namespaces in TEAMS.items():
        create_namespaces(Team(cluster, team, namespaces), cluster)
        cluster.apply(
            a_quota(name=team, namespace="research", scope="shared", metrics={GPU: "8"}, selects={"team": team})
        )
    cluster.kubectl("wait", "squota", "--all", "-n", "research", "--for=condition=Ready")
    for namespace, job, gpus in (("speech", "whisper", 6), ("vision-prod", "train", 5), ("vision-dev", "notebook", 1)):
        claim = a_job_claim(job, str(3600 * gpus), namespace)
        claim["spec"]["metrics"][GPU] = str(gpus)
        cluster.apply(claim)


def test_in_the_web_ui(lead: Path) -> None:
    with running_ui(f"--kubeconfig={lead}") as address, chromium() as browser:

        def press(name: str) -> None:
            browser.press(name)
            assert "speech" not in browser.driver.page_source

        browser.open(address)
        browser.fill({"Namespace": "vision-dev"})
        press("Open")
        assert browser.violations() == []
        browser.shows("#attention li", "Job/sweep", "4 GPUs", "vision-prod", "6 of 8")
        press("research/vision")
        browser.shows("#refusals tr", "Job/sweep", "vision-prod", "research/vision", "4 GPUs")
        browser.shows("#usage", "6 of 8")

        press("Bill")
        press("By workload")
        first, second, *_ = browser.texts(".sortable tbody th")
        assert mentions(first, "train", "vision-prod")
        assert mentions(second, "notebook", "vision-dev")

        for path in ("quotas/research/speech", "namespaces/speech", "bill?namespace=speech", "usage?namespace=speech"):
            browser.open(address.partition("?")[0] + path)
            browser.sees("Access denied")


def test_with_the_plugin(lead: Path, capsys) -> None:
    def run(command: str, code: int = 0) -> str:
        assert kubectl_quota([*command.split()[2:], f"--kubeconfig={lead}"]) == code
        return "".join(capsys.readouterr())

    assert mentions(run("kubectl quota -n vision-dev"), "Job/sweep", "6 of 8", "--quota research/vision")
    commands = example("docs/tasks/request-quota.md", "whole-team").splitlines()
    refusals, top, report = map(run, commands)

    assert refusals.splitlines()[1].split()[:5] == ["vision-prod", "Job/sweep", "research/vision", GPU, "4"]
    assert top.index("train") < top.index("notebook")
    assert report.index("train") < report.index("notebook")
    assert "speech" not in refusals + top + report
    for command in commands:
        assert "Job/" not in run(command.replace("vision", "speech"), code=1)
