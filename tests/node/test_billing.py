"""Pods that really run are billed for the time that they ran, at the price of their node."""

from collections.abc import Iterator
from datetime import datetime

import pytest

from apis.meta.encoding import codec
from apis.meta.types.quantity import NANOS
from tests.helpers.clients.api import Object
from tests.node.installation import Team, pod_spec, wait_until_whole
from tests.node.node import TIMEOUT, Node, until

pytestmark = [pytest.mark.node, pytest.mark.timeout(1800)]

PODS = 3
PRICES: list[Object] = [
    {"metric": "requests.cpu", "perHour": "36000", "nodeLabels": {"pool": "cheap"}},
    {"metric": "requests.cpu", "perHour": "360000"},
]
PER_SECOND = {"cheap": 0.1, "dear": 1.0}
"""What a pod with 10m of CPU costs in each pool."""

TOLERANCE_SECONDS = 5
"""For each pod. Its timestamps are whole seconds, and the kubelet reports its end a moment later."""


@pytest.fixture
def _prices(node: Node) -> Iterator[None]:
    def set_prices(prices: list[Object] | None) -> None:
        patch = codec.encode({"spec": {"prices": prices}}).decode()
        node.kubectl("patch", "meter", "pods", "--type=merge", f"--patch={patch}")
        wait_until_whole(node)

    set_prices(PRICES)
    yield
    node.kubectl("label", "node/node", "pool-")
    set_prices(None)


def run_job(team: Team, name: str, seconds: int) -> float:
    """Runs a Job to its end, and returns the seconds that its pods ran by their own timestamps."""
    pod = pod_spec(restartPolicy="Never")
    pod["containers"][0]["command"] = ["sleep", str(seconds)]
    spec = {"parallelism": PODS, "completions": PODS, "template": {"spec": pod}}
    team.node.apply(team.manifest("batch/v1", "Job", name, spec))
    team.node.kubectl("wait", team.namespace, f"job/{name}", "--for=condition=Complete", TIMEOUT)
    pods = team.node.items("pods", team.namespace, f"--selector=job-name={name}")
    return sum(lifetime_seconds(pod["status"]) for pod in pods)


def lifetime_seconds(status: Object) -> float:
    end = status["containerStatuses"][0]["state"]["terminated"]["finishedAt"]
    return (datetime.fromisoformat(end) - datetime.fromisoformat(status["startTime"])).total_seconds()


def spent(team: Team) -> float:
    return team.spent("cost") / NANOS


@pytest.mark.usefixtures("_prices")
def test_jobs_are_billed_the_time_that_they_ran_at_the_price_of_their_node(team: Team) -> None:
    team.limit({"cost": "100k"})
    waiting = team.create_pod("waiting", pod_spec(nodeSelector={"pool": "misspelt"}))
    assert waiting.returncode == 0, waiting.stderr
    of_waiting = team.used()

    for pool, seconds in (("dear", 12), ("cheap", 20)):
        team.node.kubectl("label", "node/node", f"pool={pool}", "--overwrite")
        before = spent(team)

        ran = run_job(team, pool, seconds)
        until(team.used, of_waiting)

        billed = (spent(team) - before) / PER_SECOND[pool]
        print(f"{pool}: {PODS} pods ran {ran:g} s, and were billed {billed:.1f} s")  # noqa: T201
        assert billed == pytest.approx(ran, abs=PODS * TOLERANCE_SECONDS)
