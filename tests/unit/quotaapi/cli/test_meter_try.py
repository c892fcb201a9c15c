"""`quotaapi meter --try`."""

from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from apis.meta.encoding.codec import encode_yaml
from apis.meta.values import Object
from quotaapi.cli.meter import command
from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_core, a_meter

Try = Callable[..., tuple[int, str]]
GUIDE = "docs/tasks/writing-meters.md"
GPU = {"containers": [{"resources": {"limits": {"nvidia.com/gpu": 2}}}]}
ORDERS: Object = {
    "apiVersion": "acid.zalan.do/v1",
    "kind": "postgresql",
    "metadata": {"name": "orders"},
    "spec": {"numberOfInstances": 3, "volume": {"size": "10Gi"}},
}


@pytest.fixture
def try_out(tmp_path: Path, capsys, monkeypatch) -> Try:
    """Runs the command, and returns its exit code and all that it has printed."""
    monkeypatch.setattr(command, "set_up_logging", lambda *_: None)

    def run(meter: str | Object, *objects: Object) -> tuple[int, str]:
        files = tmp_path / "meter.yaml", tmp_path / "objects.yaml"
        files[0].write_bytes(meter.encode() if isinstance(meter, str) else encode_yaml(meter))
        files[1].write_bytes(encode_yaml({"kind": "List", "items": list(objects)}))
        return command.run(["--try", *map(str, files)]), "".join(capsys.readouterr())

    return run


def test_it_prints_what_the_guide_shows(try_out: Try) -> None:
    shown = example(GUIDE, "try").partition("\n")[2]

    assert try_out(example(GUIDE, "first"), ORDERS) == (0, shown)


def test_a_running_pod_has_the_price_of_its_node(try_out: Try) -> None:
    node = a_core("Node", "n")
    node["metadata"]["labels"] = {"nvidia.com/gpu.product": "Tesla-T4"}
    running = a_core("Pod", "b", spec=GPU | {"nodeName": "n"}, status={"startTime": "2030"})

    code, text = try_out(example("docs/tasks/budgets.md", "pods"), a_core("Pod", "a", spec=GPU), running, node)

    assert code == 0
    assert [line.split()[1] for line in text.splitlines() if "cost" in line] == ["5.00", "0.70"]


def test_time_slices_need_the_price_that_the_reference_shows(try_out: Try) -> None:
    node = a_core("Node", "n")
    node["metadata"]["labels"] = {"nvidia.com/gpu.product": "Tesla-T4-SHARED"}
    slices = {"name": "a", "resources": {"requests": {"nvidia.com/gpu": "4"}}}
    pod = a_core("Pod", "a", spec={"containers": [slices], "nodeName": "n"}, status={"startTime": "2030"})
    meter = next(yaml.safe_load_all(example("docs/tasks/budgets.md", "pods")))
    assert mentions(try_out(meter, pod, node)[1], "10.00")

    meter["spec"]["prices"][:0] = yaml.safe_load(example("docs/reference/built-in-meters.md", "time-slices"))

    assert mentions(try_out(meter, pod, node)[1], "0.35")


def test_a_finished_pod_has_no_price(try_out: Try) -> None:
    code, text = try_out(a_meter(), a_core("Pod", "a", spec=GPU, status={"phase": "Succeeded"}))

    assert code == 0
    assert mentions(text, "finished")
    assert "gpu" not in text


def test_a_price_may_be_written_without_quotes(try_out: Try) -> None:
    price = {"metric": "requests.nvidia.com/gpu", "perHour": 2.5, "per": 4}

    code, text = try_out(a_meter(prices=[price]), a_core("Pod", "a", spec=GPU))

    assert code == 0
    assert "cost 1.25 an hour" in " ".join(text.split())


def test_references_are_found_among_the_objects(try_out: Try) -> None:
    group = {"apiVersion": "example.com/v1"}
    cache = a_core("Cache", "c", "dev", spec={"planName": "s"}) | group
    plan = a_core("Plan", "s", spec={"memory": "1Gi"}) | group

    assert "example.com/memory 1Gi" in " ".join(try_out(example(GUIDE, "references"), cache, plan)[1].split())


@pytest.mark.parametrize(
    ("meter", "obj", "facts"),
    [
        (example(GUIDE, "first"), ORDERS | {"spec": {}}, ["no such key"]),
        (example(GUIDE, "first"), ORDERS | {"apiVersion": "acid.zalan.do/v2"}, ["version", "v1"]),
        (a_meter(), ORDERS, ["objects", "resource", "pods"]),
        (a_meter(), a_core("Pod", "a", spec={"containers": "x"}), ["valid Pod"]),
        (a_meter(prices=[{"metric": "pods"}]), ORDERS, ["spec.prices[0].perHour"]),
        (
            a_meter(prices=[{"metric": "pods", "perHour": 1, "per": 0}]),
            ORDERS,
            ["spec.prices[0].per", "greater than 0"],
        ),
        (a_meter(prices=[{"metric": "pods", "perMonth": "1"}]), ORDERS, ["spec.prices[0].perMonth"]),
        (a_meter(charges=[{"metrics": "{"}]), ORDERS, ["compilation failed"]),
        ("kind: Meter", ORDERS, ["spec: Required"]),
        (ORDERS, ORDERS, ["no Meter"]),
        ("- 1", ORDERS, ["document", "object", "kind"]),
    ],
    ids=lambda _value: "",
)
def test_each_mistake_is_named(try_out: Try, meter: str | Object, obj: Object, facts: list[str]) -> None:
    code, text = try_out(meter, obj)

    assert code == 1
    assert mentions(text, *facts)
