"""The chart's Jobs for the built-in Meters, with the arguments that the chart gives them, against a real server."""

from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from apis.meta.encoding.codec import encode
from quotaapi.__main__ import main
from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.helpers.server.chart import Object, rendered
from tests.helpers.server.process import GROUP_PATH, ServerProcess

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

CHECK = "quotaapi-check-meters"
INSTALL = "quotaapi-install-meters"
PODS = f"{GROUP_PATH}/meters/pods"


@pytest.fixture
def own_server(tmp_path: Path, own_etcd_url: str) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path / "data", etcd_servers=own_etcd_url) as server:
        yield server


def cpu_price(per_hour: str) -> list[Object]:
    return [{"metric": "requests.cpu", "perHour": per_hour}]


def run_jobs(server: ServerProcess, values: Object, *names: str) -> list[int]:
    """Runs the named Jobs with these values under `meter`, and returns their exit codes."""
    objects = rendered({"meter": values})
    pods = (objects["Job", name]["spec"]["template"]["spec"] for name in names)
    kubeconfig = f"--kubeconfig={server.data_dir}/admin.kubeconfig"
    return [main([*pod["containers"][0]["args"], kubeconfig]) for pod in pods]


def run_by_hand(server: ServerProcess, *arguments: str) -> int:
    return main(["install-meters", *arguments, f"--kubeconfig={server.data_dir}/admin.kubeconfig"])


def settings_of(server: ServerProcess) -> tuple[str, str, list[Object]]:
    spec = server.request("GET", PODS).json()["spec"]
    return spec["action"], spec["failurePolicy"], spec.get("prices", [])


def edit(server: ServerProcess, **spec: object) -> None:
    meter = server.request("GET", PODS).json()
    meter["spec"] |= spec
    assert server.request("PUT", PODS, meter).ok


def test_helm_owns_the_values_that_it_sets_and_no_others(own_server: ServerProcess) -> None:
    documented = yaml.safe_load(example("docs/tasks/chart.md", "prices"))["meter"]
    selector = {"matchLabels": {"mine": "yes"}}

    def upgrade(**values: object) -> tuple[str, list[Object]]:
        assert run_jobs(own_server, values, CHECK, INSTALL) == [0, 0]
        spec = own_server.request("GET", PODS).json()["spec"]
        return spec["action"], spec.get("prices", [])

    assert upgrade() == ("Deny", [])
    assert len(own_server.request("GET", f"{GROUP_PATH}/meters").json()["items"]) == 4

    edit(own_server, action="Warn", prices=cpu_price("0.05"), namespaceSelector=selector)
    assert upgrade() == ("Warn", cpu_price("0.05"))
    assert upgrade(**documented) == ("Deny", documented["prices"]["pods"])

    edit(own_server, action="Warn", prices=cpu_price("0.05"))
    assert upgrade(**documented) == ("Deny", documented["prices"]["pods"])

    steep = {"prices": {"pods": cpu_price("5")}}
    assert run_jobs(own_server, steep, CHECK, INSTALL) == [1, 1]
    for _ in range(2):
        edit(own_server, prices=cpu_price("0.05"))
        assert upgrade(**steep, action="Warn", confirmPrices="requests.cpu=0.05:5") == ("Warn", cpu_price("5"))

    assert upgrade() == ("Deny", [])
    assert own_server.request("GET", PODS).json()["spec"]["namespaceSelector"] == selector


def test_a_run_by_hand_changes_only_what_it_names(own_server: ServerProcess) -> None:
    values = {"builtIn": ["pods"], "failurePolicy": "Ignore", "prices": {"pods": cpu_price("1")}}
    assert run_jobs(own_server, values, INSTALL) == [0]

    def after(*flags: str) -> tuple[str, str, list[Object]]:
        assert run_by_hand(own_server, "pods", *flags) == 0
        return settings_of(own_server)

    assert after("--action=Warn") == ("Warn", "Ignore", cpu_price("1"))
    assert after() == ("Warn", "Ignore", cpu_price("1"))
    empty = ("--action=", "--failure-policy=", "--prices={}", "--confirm-prices=", "--metered-cluster=")
    assert after(*empty) == ("Warn", "Ignore", cpu_price("1"))
    assert after("--action=Deny", "--failure-policy=Fail", "--prices={}") == ("Deny", "Fail", cpu_price("1"))

    steep = f"--prices={encode({'pods': cpu_price('50')}).decode()}"
    assert run_by_hand(own_server, "pods", steep) == 1
    assert after(steep, "--confirm-prices=requests.cpu=1:50") == ("Deny", "Fail", cpu_price("50"))
    assert after('--prices={"pods": null}') == ("Deny", "Fail", [])


def test_the_chart_keeps_the_settings_of_a_meter_that_was_created_by_hand(own_server: ServerProcess) -> None:
    prices = f"--prices={encode({'pods': cpu_price('1')}).decode()}"
    assert run_by_hand(own_server, "pods", "--action=Warn", "--failure-policy=Ignore", prices) == 0

    assert run_jobs(own_server, {"builtIn": ["pods"]}, INSTALL) == [0]

    assert settings_of(own_server) == ("Warn", "Ignore", cpu_price("1"))


@pytest.mark.parametrize(
    ("arguments", "facts"),
    [
        (["pods", '--prices={"pdos": [{"metric": "requests.cpu", "perHour": "1"}]}'], ["--prices", "pdos", "pods"]),
        (["pods", '--prices={"pdos": []}'], ["--prices", "pdos"]),
        (["--action=Warn"], ["resource", "--metered-cluster"]),
    ],
)
def test_settings_without_a_meter_are_a_usage_error(arguments: list[str], facts: list[str], capsys) -> None:
    with pytest.raises(SystemExit) as ended:
        main(["install-meters", *arguments, "--kubeconfig=absent"])

    assert ended.value.code == 2
    assert mentions(capsys.readouterr().err, *facts)


def test_the_chart_may_have_no_prices_for_a_meter_that_it_leaves_out(own_server: ServerProcess) -> None:
    assert run_jobs(own_server, {"builtIn": ["pods"], "prices": {"services": []}}, CHECK, INSTALL) == [0, 0]


def test_wrong_prices_are_found_without_a_server(own_server: ServerProcess, capsys: pytest.CaptureFixture[str]) -> None:
    own_server.stop()
    prices = {
        "pods": [{"metric": "nvidia.com/gpu", "perHour": "2.5"}, *cpu_price("1"), *cpu_price("2")],
        "persistentvolumeclaims": [{"metric": "requests.storage", "perHour": "1"}],
        "services": [{"metric": "services", "perHour": "1", "nodeLabel": {}}],
    }

    assert run_jobs(own_server, {"prices": {"pods": cpu_price("1")}}, CHECK) == [0]
    assert run_jobs(own_server, {"prices": prices}, CHECK) == [1]

    facts = (
        "requests.nvidia.com/gpu",
        "spec.prices[2]",
        "spec.prices[0].per",
        "spec.prices[0].nodeLabel",
        "meter.prices",
    )
    assert mentions(capsys.readouterr().err, *facts)
