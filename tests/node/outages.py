"""Causes outages on the node, and checks that the bill admits to them."""

from datetime import datetime

from admission.enforcement.gaps import RESTORE
from apis.meta.clock import utc_now
from tests.helpers.server.process import GROUP_PATH
from tests.node.installation import OURS, Team
from tests.node.node import TIMEOUT, Node, decode, until

ETCD = "statefulset/quotaapi-etcd"
MEMBERS = "--selector=app.kubernetes.io/name=quotaapi-etcd"

_GAP_SECONDS = 95
"""An outage of this length must appear on the bill."""
_TOLERANCE_SECONDS = 60


def now() -> float:
    """Returns the Unix time, which the node shares with this process."""
    return utc_now().timestamp()


def stop_etcd(node: Node) -> None:
    node.kubectl("scale", OURS, ETCD, "--replicas=0")
    node.kubectl("wait", OURS, "pods", MEMBERS, "--for=delete", TIMEOUT)


def lose_all_data(node: Node) -> None:
    """Starts all members of etcd on new volumes, while the servers keep running."""
    stop_etcd(node)
    node.kubectl("delete", OURS, "pvc", MEMBERS, TIMEOUT)
    node.kubectl("scale", OURS, ETCD, "--replicas=3")


def prolong(began: float) -> None:
    """Lets an outage that began at this Unix time last until it counts as a gap."""
    until(lambda: now() > began + _GAP_SECONDS)


def gaps_since(team: Team, began: float, *, ignoring: str | None = None) -> list[tuple[float, float]]:
    """Returns the gaps on the team's bill that have ended after `began`, in seconds relative to that Unix time.

    It leaves out those whose cluster is `ignoring`.
    """
    path = f"{GROUP_PATH}/namespaces/{team.name}/bills?from=2000-01-01"
    (bill,) = decode(team.node.kubectl("get", "--raw", path))["items"]

    def relative(text: str) -> float:
        return datetime.fromisoformat(text).timestamp() - began

    ended = [gap for gap in bill.get("gaps", ()) if "endTime" in gap and gap.get("cluster", "") != ignoring]
    gaps = [(relative(gap["startTime"]), relative(gap["endTime"])) for gap in ended]
    return [(start, end) for start, end in gaps if end > 0]


def assert_gap(team: Team, began: float, ended: float, *, restores: int = 0) -> None:
    """Asserts that the bill lists the outage between these Unix times as one gap, and one more for each restore."""
    until(lambda: len(gaps_since(team, began)), 1 + restores)
    ((start, end),) = gaps_since(team, began, ignoring=RESTORE)
    print(f"an outage of {ended - began:.0f} s is listed from {start:.0f} s to {end:.0f} s")  # noqa: T201
    assert abs(start) <= _TOLERANCE_SECONDS
    assert abs(began + end - ended) <= _TOLERANCE_SECONDS
