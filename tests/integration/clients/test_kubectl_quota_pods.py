"""The plugin in an installation that has pods and no CloudProfile."""

import re
import shlex
import socket
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from apis.garden.v1beta1.register import BY_PLURAL
from apis.meta.encoding.codec import encode_yaml
from apis.meta.values import Object
from quotaapi import __version__
from quotaapi.cli.kubectl_quota import main
from quotaapi.cli.kubectl_quota.flags import parse
from quotaapi.cli.kubectl_quota.help import COMMANDS
from tests.helpers.clients.api import have
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_meter, a_pod, a_quota
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

Run = Callable[[str], str]
TABLE = "application/json;as=Table;g=meta.k8s.io;v=v1"
CLAIMS = "namespaces/shop/quotaclaims"


def pod(name: str, namespace: str, cpu: int) -> Object:
    metrics = {"requests.cpu": str(cpu), "pods": "1", "count/pods": "1", "cost": str(cpu)}
    return a_claim(name, metrics, namespace=namespace, binding=None)


def shared(name: str, metrics: dict[str, str], **labels: str) -> Object:
    made = a_quota(name=name, namespace="platform", scope="shared", metrics=metrics, selects={})
    made["metadata"]["labels"] = labels
    made["spec"]["contact"] = "ada@example.com"
    return made


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """Both quotas select all namespaces. No meter runs, so they are not enforced."""
    directory = tmp_path_factory.mktemp("server") / "data"
    with ServerProcess(directory, arguments=["--currency=EUR"]) as started:
        have(
            started.request,
            shared("team", {"requests.cpu": "10", "cost": "10"}, tier="team"),
            shared("company", {"requests.cpu": "100"}),
            pod("web", "shop", 1),
            pod("worker", "shop", 2),
            pod("index", "warehouse", 5),
        )
        yield started


@pytest.fixture
def quota(server: ServerProcess, capsys: pytest.CaptureFixture[str]) -> Run:
    """Runs the plugin, and returns its output and then its errors, with single spaces."""

    def run(arguments: str) -> str:
        with suppress(SystemExit):  # after a help
            main([f"--kubeconfig={server.data_dir}/admin.kubeconfig", *shlex.split(arguments)])
        return re.sub(" +", " ", "".join(capsys.readouterr()))

    return run


def test_top_ranks_and_has_each_namespace_once(quota: Run) -> None:
    assert quota("top -A").startswith(
        "NAMESPACE EUR/HOUR CPUS PODS\nwarehouse 5.00 5 1\nshop 3.00 3 2\n(total) 8.00 8 3\nWarning: "
    )
    here = quota("top -n shop --no-headers")
    assert here.startswith("worker 2.00 2 1\nweb 1.00 1 1\n")
    assert any(mentions(line, "Warning", "platform/team", "not enforced") for line in here.splitlines())


def test_a_user_learns_of_the_quotas_that_leave_more(quota: Run) -> None:
    assert any(mentions(line, "-o wide", "platform/company") for line in quota("-n shop").splitlines())
    assert "platform/company requests.cpu 8 100 " in quota("-n shop -o wide")


@pytest.mark.parametrize("which", ["platform/team", "team -n shop", "team -A"])
def test_show_has_one_quota_in_full(quota: Run, which: str) -> None:
    shown = quota(f"show {which}")

    assert shown.startswith("Name platform/team\n")
    for line in ("Selector <all>", "Enforced False: ", "Contact ada@", "requests.cpu 8 10 "):
        assert line in shown
    assert re.search("^Namespaces .*shop, warehouse", shown, re.MULTILINE)
    assert "cost 8.00 EUR/h 10.00 EUR/h " in shown


def test_a_selector_chooses_quotas(quota: Run) -> None:
    shown = quota("-A -l tier=team")

    assert ("platform/team" in shown, "platform/company" in shown) == (True, False)
    [nothing] = quota("top -A -l tier=none").splitlines()
    assert mentions(nothing, "Nothing", "labels")


def test_version_has_client_and_server(quota: Run) -> None:
    assert quota("version") == f"Client Version: {__version__}\nServer Version: {__version__}\n"


def test_the_request_timeout_ends_the_wait_for_a_silent_server(quota: Run) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"http://127.0.0.1:{silent.getsockname()[1]}"
        said = quota(f"--server={address} --request-timeout=50ms")

    assert mentions(said, address, "0.05 s")


def test_a_refusal_by_a_limit_on_cost_and_the_table_name_the_currency(server: ServerProcess) -> None:
    refusal = server.request("POST", CLAIMS, a_claim("dear", {"cost": "3"}, namespace="shop", binding=None)).json()
    table = server.request("GET", "namespaces/shop/appliedquotas", headers={"Accept": TABLE})

    assert mentions(refusal["message"], "limited: cost=10.00", "EUR")
    assert ",currency=EUR" in refusal["details"]["causes"][0]["message"]
    assert "cost: 8.00/10.00 EUR/h" in table.text
    for plural in ("quotas", "quotausages", "quotaclaims"):
        assert " EUR/h" in server.request("GET", plural, headers={"Accept": TABLE}).text


def test_a_warning_about_a_limit_on_cost_names_the_currency(server: ServerProcess) -> None:
    claim = a_claim("cheap", {"cost": "0.123456"}, namespace="shop", binding=None)

    admitted = server.request("POST", f"{CLAIMS}?dryRun=All", claim)

    assert "cost 8.12 of 10.00 EUR/h" in admitted.headers["Warning"]


@pytest.mark.parametrize("command", ["", *COMMANDS])
def test_each_help_begins_with_examples_that_parse(quota: Run, command: str) -> None:
    shown = quota(f"{command} --help")

    assert shown.splitlines()[2] == "Examples:"
    assert ("--kubeconfig" in shown) == (command == "options")
    for example in re.findall("^ kubectl quota (.*)", shown.partition("Usage:")[0], re.MULTILINE):
        parse(shlex.split(example))


def test_nothing_speaks_of_gardener(server: ServerProcess, quota: Run, tmp_path: Path) -> None:
    said = [quota(f"{command} --help") for command in ("", *COMMANDS)]
    for command in ("show", "show team", "top", "top --by workload", "report", "requests", "expiring"):
        said += [quota(f"{command} {where}") for where in ("-n shop", "-A -o wide")]
    said += [quota(f"{command} -n shop") for command in ("extend none", "top --sort-by none", "approve none")]
    for obj in (pod("large", "shop", 9), a_pod("web", "shop"), {"not": "an object"}):
        (tmp_path / "it.yaml").write_bytes(encode_yaml(obj))
        said.append(quota(f"why -n shop -f {tmp_path}/it.yaml"))

    said.append(server.request("POST", CLAIMS, pod("large", "shop", 9)).json()["message"])
    said += answers_to_mistakes(server)
    for plural in ("quotas", "appliedquotas", "quotausages", "quotaclaims", "quotarequests", "meters"):
        columns = server.request("GET", plural, headers={"Accept": TABLE}).json()["columnDefinitions"]
        said += [column["name"] for column in columns if not column["priority"]]
        said.append(BY_PLURAL[plural].schema.declaration.doc)

    assert [text for text in said if re.search("shoot|binding|cloudprofile", text, re.IGNORECASE)] == []


def answers_to_mistakes(server: ServerProcess) -> Iterator[str]:
    """Yields the refusal or the warnings for each of the quotas that a beginner might write."""
    everywhere: Object = {"scope": "shared", "namespaceSelector": {}}
    specs = (
        {"scope": "project", "metrics": {"requests.cpu": "1"}},
        everywhere | {"metrics": {"cpu": "1", "gpu": "1", "cost": "1", "storage.ssd": "1Ti"}},
        everywhere | {"metrics": {"ram": "1"}},
        everywhere | {"scope": "secret", "metrics": {}},
        everywhere | {"metrics": {}, "clusterLifetimeDays": 1},
    )
    have(server.request, a_meter())
    try:
        for spec in specs:
            mistake = a_quota(namespace="platform") | {"spec": spec}
            answer = server.request("POST", "namespaces/platform/quotas?dryRun=All", mistake)
            yield answer.headers["Warning"] if answer.ok else answer.json()["message"]
    finally:
        server.request("DELETE", "meters/pods")


def test_a_deliberate_warn_is_marked_without_a_warning(server: ServerProcess, quota: Run) -> None:
    trial = shared("trial", {"example.com/licenses": "1"}, tier="trial")
    trial["spec"]["action"] = "Warn"
    have(server.request, trial)
    try:
        assert quota("-A -l tier=trial").endswith("platform/trial 0% 0 of 1 licenses (Warn)\n")
        assert "platform/trial" not in quota("top -A")
        assert "platform/trial only warns" in quota("-n shop")
    finally:
        server.request("DELETE", "namespaces/platform/quotas/trial")
        wait_until(lambda: "platform/trial" not in quota("-A"))
