"""The plugin with a divided quota."""

import re
from collections.abc import Mapping
from pathlib import Path

import pytest

from apis.meta.encoding.codec import decode_json
from apis.meta.values import Object
from quotaapi.cli.kubectl_quota import main
from tests.helpers.clients.api import have
from tests.helpers.documented import example
from tests.helpers.objects.builders import a_claim, a_core, a_quota
from tests.helpers.server.admission_folder import AdmissionFolder
from tests.helpers.server.process import ServerProcess

pytestmark = pytest.mark.integration

RESEARCH = "platform/research"
TEAMS = {"eyes": "vision", "ann": "students", "bob": "students", "eve": "students"}


def quota(name: str, gpus: int, selects: Mapping[str, str], parent: str | None, *, hours: int = 0) -> Object:
    namespace, name = name.split("/")
    scope = "project" if name == "students" else "shared"
    metrics = {"gpu": str(gpus)}
    made = a_quota(name=name, namespace=namespace, scope=scope, metrics=metrics, selects=selects, parent=parent)
    if hours:
        made["spec"]["budget"] = {"metrics": {"gpu": str(hours)}}
    return made


def test_the_tree_is_as_documented_and_a_report_adds_no_child_to_its_parent(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    namespaces = [a_core("Namespace", name) for name in TEAMS]
    for namespace, team in zip(namespaces, TEAMS.values(), strict=True):
        namespace["metadata"]["labels"] = {"team": team}
    folder = AdmissionFolder(tmp_path / "manifests")
    folder.write(*namespaces)
    with ServerProcess(tmp_path / "data", arguments=folder.arguments) as server:

        def run(*arguments: str) -> str:
            assert main([*arguments, f"--kubeconfig={server.data_dir / 'admin.kubeconfig'}"]) == 0
            return capsys.readouterr().out

        have(
            server.request,
            quota(RESEARCH, 64, {}, None, hours=1000),
            quota("research/students", 10, {"team": "students"}, RESEARCH),
            quota("research/vision", 40, {"team": "vision"}, RESEARCH, hours=600),
            quota("vision/interns", 8, {"team": "interns"}, "research/vision"),
            a_claim(metrics={"gpu": "24"}, namespace="eyes", binding=None),
            a_claim(metrics={"gpu": "6"}, namespace="ann", binding=None),
        )
        shown = [run("show", RESEARCH), run("show", "research/vision")]
        spent = []
        for which in (f"--quota={RESEARCH}", "-A", f"--quota={RESEARCH}"):
            rows = decode_json(run("report", which, "-o", "json").encode()).value["rows"]
            (eyes,) = (row for row in rows if row["name"] == "eyes")
            spent.append(float(eyes["spent"]["gpu"]))

    documented = without_spending(example("docs/tasks/kubectl-quota.md", "plugin-tree"))
    assert [without_spending(text[text.index("Child quotas") :]) for text in shown] == [documented] * 2
    assert spent == sorted(spent)


def without_spending(tree: str) -> str:
    """Leaves out what depends on the time that has passed, and the padding that follows from it."""
    return re.sub(r"(budget:gpu) \S+", r"\1", re.sub(" +", " ", tree))
