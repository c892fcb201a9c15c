"""The README's first command and its sessions. tests/e2e/clients/test_observe.py observes a cluster."""

import os
import re
import shlex
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator
from configparser import ConfigParser
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urljoin

import pytest
import requests

from apis.garden.v1beta1.quotas.refusal_causes import shortages_of
from apis.meta.encoding.codec import decode_json, decode_yaml, encode
from apis.meta.values import Object
from quotaapi.__main__ import main
from quotaapi.cli.demo.command import BANNER
from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.helpers.server.demo import Demo, lay_out_clone, running_demo
from tests.helpers.server.process import ROOT

pytestmark = pytest.mark.timeout(300)

COMMAND = shlex.split(example("README.md", "two-commands").splitlines()[0], comments=True)


@pytest.fixture(scope="module")
def clone(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("clone")
    lay_out_clone(directory)
    return directory


@pytest.fixture(scope="module")
def demo(kubectl_minor: int, clone: Path) -> Iterator[Demo]:
    del kubectl_minor  # skips without kubectl
    with running_demo(clone, COMMAND) as running:
        yield running


def in_second_shell(command: str, demo: Demo, clone: Path) -> str:
    """Runs a command after the lines that the demo says to paste."""
    return in_shell([*re.findall(r"export .*", demo.output), command], clone)


def in_shell(commands: list[str], clone: Path) -> str:
    """Returns what a terminal shows, without colours."""
    terminal = {"TTY_COMPATIBLE": "1", "TERM": "xterm", "COLUMNS": "120"}
    done = subprocess.run(
        ["bash", "-c", "\n".join(commands)],
        cwd=clone,
        env={**os.environ, **terminal, "HOME": str(clone)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=120,
        check=False,
    )
    return re.sub(r"\x1b\[[0-9;]*m", "", done.stdout)


def assert_prints(step: str, run: Callable[[str], str]) -> None:
    """Runs the command that `step` begins with, and compares its output with the remaining lines."""
    command, _, shown = step.replace("\\\n", "").partition("\n")
    printed = run(command)
    assert "Warning:" not in printed
    assert re.fullmatch(re.escape(shown.rstrip()).replace("…", "(?s:.*)"), printed.rstrip()), printed


def test_the_first_session_prints_what_the_readme_shows(demo: Demo, clone: Path) -> None:
    steps = example("README.md", "first-session").split("$ ")[1:]
    assert steps
    for step in steps:
        assert_prints(step, lambda command: in_second_shell(command, demo, clone))

    stored = in_second_shell("kubectl get squota vision -n research -o json", demo, clone)
    spec = decode_yaml(example("docs/tasks/start.md", "team-quota").encode()).value
    assert spec.items() <= decode_json(stored.encode()).value["spec"].items()


@contextmanager
def running(script: str, clone: Path) -> Iterator[str]:
    """Runs a server in the clone, and yields the first line that it prints."""
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    with subprocess.Popen(
        ["bash", "-c", script], cwd=clone, env=environment, stdout=subprocess.PIPE, text=True
    ) as process:
        try:
            assert process.stdout is not None
            yield process.stdout.readline()
        finally:
            process.terminate()
            process.wait(timeout=60)


@pytest.mark.skipif(not shutil.which("curl"), reason="there is no curl")
def test_the_demo_refuses_a_shoot_from_kubectl_and_from_curl(demo: Demo, clone: Path) -> None:
    create, start_proxy, curl = example("README.md", "refused-shoot").split("$ ")[1:]
    proxy, _, greeting = start_proxy.partition(" &\n")

    def run(command: str) -> str:
        return in_second_shell(command, demo, clone)

    assert_prints(create, run)
    with running(f"exec {proxy} --port=0 --kubeconfig={demo.kubeconfig}", clone) as printed:
        assert_prints(curl.replace(greeting.split()[-1], printed.split()[-1]), run)


def test_the_demo_has_the_account_of_the_examples(demo: Demo, clone: Path) -> None:
    paths = sorted((ROOT / "hack/examples").glob("[1-5]-*"))
    examples = [decode_yaml(path.read_bytes()).value for path in paths]
    printed = in_second_shell(f"kubectl get -o json -f {','.join(map(str, paths))}", demo, clone)

    assert decode_yaml(example("README.md", "trial-quota").encode()).value.items() <= examples[2].items()
    assert decode_yaml(example("README.md", "trial-binding").encode()).value.items() <= examples[3].items()
    for expected, stored in zip(examples, decode_json(printed.encode()).value["items"], strict=True):
        for field in ("spec", "secretRef", "quotas"):
            assert stored.get(field) == expected.get(field)


@pytest.mark.parametrize("name", ["trial-quota", "trial-binding"])
def test_kubectl_accepts_the_manifest(demo: Demo, clone: Path, tmp_path: Path, name: str) -> None:
    manifest = tmp_path / "manifest.yaml"
    manifest.write_text(example("README.md", name))

    printed = in_second_shell(f"kubectl apply --dry-run=server -o name -f {manifest}", demo, clone)

    assert ".garden.sapcloud.io/trial" in printed


def test_the_web_ui_finds_the_account_and_its_projects(demo: Demo) -> None:
    account = "/quotas/garden-trial/trial-project"
    with requests.Session() as browser:
        home = browser.get(demo.address, timeout=60)
        found = browser.get(urljoin(home.url, "/search?q=trial-project"), timeout=60)
        page = browser.get(urljoin(home.url, account), timeout=60)

    assert account in found.text
    assert mentions(page.text, "garden-trial/trial-account", "garden-blue", "garden-green", "garden-red")


@pytest.mark.slow
def test_the_first_quota_of_the_guide_refuses_until_a_request_is_granted(demo: Demo, clone: Path) -> None:
    session = example("docs/tasks/start.md", "first-quota") + example("docs/tasks/start.md", "first-request")
    for command, _, shown in (step.partition("\n") for step in session.split("$ ")[1:]):
        printed = in_second_shell(f"{command} && echo succeeded", demo, clone)
        assert re.search(re.escape(shown).replace("…", ".*"), printed), printed
        assert printed.endswith("succeeded\n") != shown.startswith("It does not fit"), printed


@pytest.mark.slow
def test_why_adds_up_a_workload_and_prices_it_without_a_cluster(demo: Demo, clone: Path) -> None:
    def why(namespace: str, replicas: int, cpu: object = "1") -> str:
        pod = {"spec": {"containers": [{"name": "web", "resources": {"requests": {"cpu": cpu, "memory": "1Gi"}}}]}}
        spec = {"replicas": replicas, "template": pod}
        kind = {"apiVersion": "apps/v1", "kind": "Deployment"}
        manifest = shlex.quote(encode(kind | {"metadata": {"name": "web"}, "spec": spec}).decode())
        command = f"echo {manifest} | kubectl quota why -n {namespace} -f - -o json"
        return in_second_shell(command, demo, clone)

    def status(namespace: str, replicas: int) -> Object:
        review: Object = decode_json(why(namespace, replicas).encode()).value
        return dict(review["status"])

    # The team has 8 CPUs left.
    assert status("identity", 8)["allowed"]
    (limit,) = shortages_of(status("identity", 9)["causes"])
    assert limit.quota == ("platform", "team-identity")
    # Only the pod's price can tell that the spent budget concerns it.
    (budget,) = shortages_of(status("summer-school", 1)["causes"])
    assert budget.quota == ("research", "students")
    under_warn = status("recommendations", 100)
    assert under_warn["allowed"]
    assert any("exceeded quota" in warning for warning in under_warn["warnings"])
    assert why("identity", 1, cpu="many").startswith("Error: ")


@pytest.mark.slow
def test_suggest_knows_only_billing_labels_without_a_cluster(demo: Demo, clone: Path) -> None:
    def suggest(arguments: str) -> str:
        return in_second_shell(f"kubectl quota suggest -n finance {arguments}", demo, clone)

    printed = suggest("--by label:team --metric pods --headroom 100% -o json 2>/dev/null")
    quotas = decode_json(printed.encode()).value["items"]
    assert {quota["metadata"]["name"]: quota["spec"]["metrics"] for quota in quotas} == {
        "analytics": {"pods": "4"},
        "marketing": {"pods": "2"},
        "support": {"pods": "4"},
    }
    assert suggest("--by label:floor").startswith("Error: --by label:floor ")


@pytest.mark.slow
def test_the_plugin_prints_what_its_guide_shows(demo: Demo, clone: Path) -> None:
    for name in ("plugin-left", "plugin-list", "plugin-show", "plugin-top"):
        for step in example("docs/tasks/kubectl-quota.md", name).split("$ ")[1:]:
            command, _, shown = step.partition("\n")
            printed = in_second_shell(f"COLUMNS=80 {command}", demo, clone)
            pattern = re.escape(shown.strip()).replace("…", "(?s:.*)")
            assert re.fullmatch(pattern, printed.strip()), printed


@pytest.mark.slow
def test_the_demo_says_that_it_is_made_up_warns_of_nothing_and_leaves_nothing(tmp_path: Path) -> None:
    with running_demo(tmp_path) as demo:
        page = requests.get(demo.address, timeout=60)
        demo.process.send_signal(signal.SIGINT)
        later, _ = demo.process.communicate(timeout=60)

    assert page.status_code == 200
    assert BANNER in page.text
    assert BANNER in demo.output
    assert not re.search("warning|error", demo.output.replace(str(tmp_path), ""), re.IGNORECASE)
    assert (later, demo.process.returncode) == ("", 0)
    assert list(tmp_path.iterdir()) == []


def test_the_package_the_chart_and_the_help_sum_it_up_as_the_readme_does(capsys) -> None:
    package = ConfigParser()
    package.read(ROOT / "setup.cfg")
    summary = package["metadata"]["description"]
    chart = decode_yaml((ROOT / "hack/helm-chart/Chart.yaml").read_bytes()).value
    main([])

    assert chart["description"] == summary
    assert summary in capsys.readouterr().err
    assert (ROOT / "README.md").read_text().startswith(f"# quotaapi\n\n{summary}")


def test_the_readme_registers_the_server_as_the_guide_does() -> None:
    """The end-to-end tests run the guide's commands."""
    assert example("README.md", "register") == example("docs/tasks/register.md", "two-commands")
