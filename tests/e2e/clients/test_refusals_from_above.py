"""With only the roles in docs/tasks/roles.md, people see what the quotas above theirs have refused, and nothing else.

The department `research` refuses GPUs, and the company refuses CPUs. After the first refusals, two namespaces move into
the team `vision`, and one moves out. Each Job is named after the team that its namespace belonged to at the time.
"""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from apis.meta.encoding.codec import encode_yaml
from apis.meta.values import Object
from quotaapi.cli.kubectl_quota import main as kubectl_quota
from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.environment import served
from tests.helpers.kubernetes.people import person, refusal, wait_allowed
from tests.helpers.objects.builders import a_core, a_job_claim, a_quota
from tests.helpers.ui.browser import chromium
from tests.helpers.ui.installation import running_ui

pytestmark = [pytest.mark.e2e, pytest.mark.exhaustive, pytest.mark.timeout(600)]

GUIDE = "docs/tasks/roles.md"
GPU = "requests.nvidia.com/gpu"
CPU = "requests.cpu"
DEPARTMENTS = {"vision": "research", "speech": "research", "shop": "sales"}

OF_TEAM = {"vision-train", "vision-before-leaving", "vision-after-joining"}
OF_DEPARTMENT = {*OF_TEAM, "speech-train", "speech-build"}
EVERYTHING = {*OF_DEPARTMENT, "shop-build", "shop-after-joining"}

each_person = pytest.mark.parametrize(
    ("home", "quota", "facts", "jobs"),
    [
        ("vision-dev", "research/vision", ("platform/research", "0 of 2", "4 GPUs"), OF_TEAM),
        ("research", "platform/research", ("company/all", "0 of 3", "Job/speech-build"), OF_DEPARTMENT),
    ],
    ids=["lead", "department admin"],
)


@pytest.fixture(scope="module")
def configs(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Path]]:
    """The people's kubeconfigs, by their namespace. The guide's names are fixed, so the cluster isn't shared."""
    directory = tmp_path_factory.mktemp("company")
    with (
        running_etcd(directory / "etcd") as etcd,
        RealCluster(kube_bin, directory / "cluster", etcd.endpoint) as cluster,
        served(cluster, directory, etcd.endpoint),
    ):
        add_quotas(cluster)
        people = appoint(cluster)
        assign(cluster, "vision-dev", "vision")
        for namespace, job, metric in (
            ("vision-prod", "vision-train", GPU),
            ("leaver", "vision-before-leaving", GPU),
            ("neighbour", "speech-train", GPU),
            ("neighbour", "speech-build", CPU),
            ("stranger", "shop-build", CPU),
            ("leaver", "shop-after-joining", CPU),
            ("stranger", "vision-after-joining", GPU),
        ):
            assign(cluster, namespace, job.partition("-")[0])
            refuse(cluster, namespace, job, metric)
        assign(cluster, "neighbour", "vision")
        cluster.wait(lambda: jobs_in(str(cluster.get("refusals", "-A"))) == EVERYTHING)
        yield people


def a_shared_quota(key: str, metrics: dict[str, str], parent: str | None = None, **selects: str) -> Object:
    namespace, name = key.split("/")
    return a_quota(name=name, namespace=namespace, scope="shared", metrics=metrics, selects=selects, parent=parent)


def add_quotas(cluster: RealCluster) -> None:
    cluster.apply(*(a_core("Namespace", name) for name in ("company", "platform", "research", "sales", "vision-dev")))
    company = a_shared_quota("company/all", {CPU: "3"})
    company["spec"]["namespaceSelector"] = {"matchExpressions": [{"key": "department", "operator": "Exists"}]}
    departments = (
        a_shared_quota(f"platform/{name}", {GPU: "2"}, "company/all", department=name) for name in ("research", "sales")
    )
    teams = (
        a_shared_quota(f"{department}/{team}", {GPU: "8"}, f"platform/{department}", team=team)
        for team, department in DEPARTMENTS.items()
    )
    cluster.apply(company, *departments, *teams)


def appoint(cluster: RealCluster) -> dict[str, Path]:
    cluster.kubectl("apply", "-f", "-", stdin=example(GUIDE, "department-admin").encode())
    for name in ("department-admin-bindings", "department-admin-labels", "team-reports"):
        cluster.shell(example(GUIDE, name))
    cluster.kubectl("create", "rolebinding", "team", "-n", "vision-dev", "--clusterrole=edit", "--group=vision")
    people = {"vision-dev": person(cluster, "lea", "vision"), "research": person(cluster, "dora", "research-admins")}
    for home, config in people.items():
        wait_allowed(cluster, config, "list", "appliedquotas", "-n", home)
    return people


def assign(cluster: RealCluster, name: str, team: str) -> None:
    """Creates a namespace in a team, or moves it there."""
    namespace = a_core("Namespace", name)
    namespace["metadata"]["labels"] = {"team": team, "department": DEPARTMENTS[team]}
    cluster.apply(namespace)

    def has_moved() -> bool:
        applied = cluster.get("appliedquotas", "-n", name)["items"]
        return any(quota["spec"]["quotaRef"]["name"] == team for quota in applied)

    cluster.wait(has_moved)


def refuse(cluster: RealCluster, namespace: str, job: str, metric: str) -> None:
    claim = a_job_claim(job, "1", namespace)
    claim["spec"]["metrics"][metric] = "4"
    done = cluster.kubectl("create", "-f", "-", stdin=encode_yaml(claim), check=False)
    assert "exceeded quota" in refusal(done)


def jobs_in(text: str) -> set[str]:
    return set(re.findall(r"Job/([a-z-]+)", text))


@each_person
def test_in_the_web_ui(configs: dict[str, Path], home: str, quota: str, facts: tuple[str, ...], jobs: set[str]) -> None:
    with running_ui(f"--kubeconfig={configs[home]}") as address, chromium() as browser:
        browser.open(address)
        browser.open(f"{address.partition('?')[0]}?namespace={home}")
        browser.shows("#attention li", "Refused", *facts)
        assert jobs_in(browser.driver.page_source) <= jobs
        assert browser.violations() == []

        browser.press(quota if home == "research" else f"Refusals of {quota}")

        browser.shows("#refusals tr", "Job/vision-train", "vision-prod", "platform/research")
        assert jobs_in(browser.driver.page_source) == jobs


@each_person
def test_with_the_plugin(
    configs: dict[str, Path], capsys, home: str, quota: str, facts: tuple[str, ...], jobs: set[str]
) -> None:
    def run(*arguments: str, code: int = 0) -> str:
        assert kubectl_quota([*arguments, f"--kubeconfig={configs[home]}"]) == code
        return "".join(capsys.readouterr())

    first_screen = run("-n", home)

    assert mentions(first_screen, *facts)
    assert jobs_in(first_screen) <= jobs
    assert jobs_in(run("refusals", "--quota", quota)) == jobs
    assert jobs_in(run("refusals", "--quota", "company/all", "-n", "stranger", code=1)) == set()
