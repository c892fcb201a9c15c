"""The chart's Job for the built-in Meters, with the arguments that the chart gives it, against a real server."""

from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from quotaapi.__main__ import main
from tests.documented import example
from tests.harness.chart import Object, rendered
from tests.harness.server import GROUP_PATH, ServerProcess

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

PODS = f"{GROUP_PATH}/meters/pods"


@pytest.fixture
def own_server(tmp_path: Path, own_etcd_url: str) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path / "data", etcd_servers=own_etcd_url) as server:
        yield server


def cpu_price(per_hour: str) -> list[Object]:
    return [{"metric": "requests.cpu", "perHour": per_hour}]


def test_an_upgrade_writes_only_the_values_that_have_changed(own_server: ServerProcess) -> None:
    values = yaml.safe_load(example("docs/tasks/chart.md", "prices"))["meter"]

    def upgrade(**changes: object) -> int:
        values.update(changes)
        job = rendered({"meter": values})["Job", "quotaapi-install-meters"]
        (container,) = job["spec"]["template"]["spec"]["containers"]
        return main([*container["args"], f"--kubeconfig={own_server.data_dir}/admin.kubeconfig"])

    def settings() -> tuple[str, list[Object]]:
        spec = own_server.request("GET", PODS).json()["spec"]
        return spec["action"], spec.get("prices", [])

    assert upgrade() == 0
    assert len(own_server.request("GET", f"{GROUP_PATH}/meters").json()["items"]) == 4
    assert settings() == ("Deny", values["prices"]["pods"])

    edited = own_server.request("GET", PODS).json()
    edited["spec"]["prices"] = cpu_price("0.05")
    assert own_server.request("PUT", PODS, edited).ok
    assert upgrade(action="Warn") == 0
    assert settings() == ("Warn", cpu_price("0.05"))

    assert upgrade(prices={"pods": cpu_price("5")}) == 1
    assert settings() == ("Warn", cpu_price("0.05"))
    assert upgrade(confirmPrices="requests.cpu=5") == 0
    assert settings() == ("Warn", cpu_price("5"))

    assert upgrade(prices={"pods": []}) == 0
    assert settings() == ("Warn", [])
