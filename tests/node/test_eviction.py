"""A budget with `whenSpent: Evict` stops real pods, with the chart's two meters.

The notice takes five minutes, and a pod that ignores SIGTERM gets five more. So the story runs in a thread, and the
three tests are spread over the run: the second comes before any test restarts the meters, which would renew the notice.
"""

import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime

import pytest

from apis.meta.encoding import codec
from quotaapi.meter.eviction.pod_api import EVICTED, NOTICE
from tests.helpers.clients.api import Object
from tests.helpers.documented import example
from tests.node.installation import BACKGROUND, Team, change_values, ensure_installed, pod_spec
from tests.node.node import TIMEOUT, WAIT_SECONDS, Node, until

pytestmark = [pytest.mark.node, pytest.mark.timeout(1800)]

CPU = "requests.cpu"
GRACE_SECONDS = 300
POLL_SECONDS = 5
"""Slow enough not to take CPU time from the tests that run meanwhile."""


@dataclass(frozen=True)
class Outcome:
    """What the thread saw. All but `after_grant` is from the time between the evictions and the grant."""

    pods: dict[str, Object]
    shown: set[str]
    events: list[Object]
    after_grant: list[str]


@dataclass(frozen=True)
class Story:
    team: Team
    sister: Team
    spenders: set[str]
    outcome: Future[Outcome]


def workload(team: Team, kind: str, name: str) -> Object:
    labels = {"app": name, BACKGROUND: "true"}
    if kind == "Job":
        template = {"metadata": {"labels": labels}, "spec": pod_spec(restartPolicy="Never")}
        return team.manifest("batch/v1", kind, name, {"template": template})
    template = {"metadata": {"labels": labels}, "spec": pod_spec()}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    return team.manifest("apps/v1", kind, name, spec)


def bare_pod(team: Team, name: str, grace_seconds: int = 1, **container: object) -> Object:
    spec = pod_spec(terminationGracePeriodSeconds=grace_seconds)
    spec["containers"][0] |= container
    pod = team.manifest("v1", "Pod", name, spec)
    pod["metadata"]["labels"] = {BACKGROUND: "true"}
    return pod


def disruption_budget(team: Team, name: str, app: str) -> Object:
    spec = {"maxUnavailable": 0, "selector": {"matchLabels": {"app": app}}}
    return team.manifest("policy/v1", "PodDisruptionBudget", name, spec)


def give_budget(team: Team, cpu_hours: str) -> None:
    budget = {"metrics": {CPU: cpu_hours}, "period": "Once", "whenSpent": "Evict"}
    patch = codec.encode({"spec": {"budget": budget | {"gracePeriod": "5m"}}}).decode()
    team.node.kubectl("patch", team.namespace, "squota", team.name, "--type=merge", "-p", patch)


def pods_of(team: Team) -> dict[str, Object]:
    return {pod["metadata"]["name"]: pod for pod in team.node.items("pods", team.namespace)}


def running(team: Team) -> list[str]:
    """Returns the pods that run and haven't been evicted."""
    return sorted(
        name
        for name, pod in pods_of(team).items()
        if pod["status"]["phase"] == "Running" and "deletionTimestamp" not in pod["metadata"]
    )


def with_notice(team: Team) -> set[str]:
    claims = team.node.items("quotaclaims", team.namespace)
    return {claim["spec"]["objectRef"]["name"] for claim in claims if "eviction" in claim["status"]}


def evicted(team: Team) -> set[str]:
    events = team.node.items("events", team.namespace, f"--field-selector=reason={EVICTED}")
    return {event["involvedObject"]["name"] for event in events}


def refused_kinds(team: Team) -> set[str]:
    """Returns the kinds of the controllers whose pods the spent budget has refused."""
    events = team.node.items("events", team.namespace, "--field-selector=reason=FailedCreate")
    return {event["involvedObject"]["kind"] for event in events if "budget" in event["message"]}


def follow_story(team: Team, spenders: set[str]) -> Outcome:
    shown: set[str] = set()
    deadline = time.monotonic() + GRACE_SECONDS + 2 * WAIT_SECONDS
    while spenders & set(running(team)):
        assert time.monotonic() < deadline, f"these pods still run: {running(team)}"
        if shown != spenders:
            shown |= with_notice(team)
        time.sleep(POLL_SECONDS)
    until(lambda: refused_kinds(team), {"Job", "ReplicaSet", "StatefulSet"})
    until(lambda: spenders - evicted(team), set())
    pods = pods_of(team)
    events = team.node.items("events", team.namespace)

    team.grant({CPU: "10"})
    until(lambda: any(name.startswith("web-") for name in running(team)))
    after_grant = running(team)
    team.node.kubectl("delete", team.namespace, "deployments,statefulsets,jobs,pdb", "--all")
    return Outcome(pods, shown, events, after_grant)


@pytest.fixture(scope="session")
def story(bare_node: Node) -> Iterator[Story]:
    """A team that is about to exhaust its budget, and a sister team whose budget lasts."""
    ensure_installed(bare_node)
    team = Team(bare_node, "spender")
    sister = Team(bare_node, "sister")
    for tenant in (team, sister):
        tenant.create()
        tenant.limit({CPU: "1"})
    bare_node.apply(
        workload(team, "Deployment", "web"),
        workload(team, "Job", "training"),
        workload(team, "StatefulSet", "db"),
        bare_pod(team, "stubborn", 86400, command=["sh", "-c", "trap '' TERM; sleep 86400"]),
        bare_pod(team, "memory-only", resources={"requests": {"cpu": "0", "memory": "16Mi"}}),
        disruption_budget(team, "web", "web"),
        # kube-apiserver answers differently if a pod has more than one.
        disruption_budget(team, "db-1", "db"),
        disruption_budget(team, "db-2", "db"),
        bare_pod(sister, "sister"),
    )
    until(team.phases, ["Running"] * 5)
    spenders = set(running(team)) - {"memory-only"}
    # The four pods spend this in 18 seconds.
    give_budget(team, "200u")
    give_budget(sister, "10")
    threads = ThreadPoolExecutor(1)
    yield Story(team, sister, spenders, threads.submit(follow_story, team, spenders))
    threads.shutdown(wait=False)


@pytest.mark.runs_before("test_the_demo_installs_what_it_needs_and_the_first_session_runs")
def test_evict_is_enforced_once_the_meter_has_the_right(story: Story) -> None:
    node = story.team.node
    quota = ("wait", story.team.namespace, "squota", story.team.name, TIMEOUT)
    reason = '--for=jsonpath={.status.conditions[?(@.type=="Enforced")].reason}'
    node.kubectl(*quota, f"{reason}=CannotEvict")

    change_values(node, example("docs/tasks/eviction.md", "allow-eviction"))

    node.kubectl(*quota, f"{reason}=Metered")


@pytest.mark.runs_before("test_an_upgrade_refuses_nothing_and_no_process_fails")
def test_spending_pods_are_evicted_after_their_notice_and_return_after_a_grant(story: Story) -> None:
    outcome = story.outcome.result()

    def first(reason: str) -> dict[str, datetime]:
        """Returns the time of each pod's first Event with this reason."""
        events = sorted(outcome.events, key=lambda event: event.get("firstTimestamp") or "")
        return {
            event["involvedObject"]["name"]: datetime.fromisoformat(event["firstTimestamp"])
            for event in reversed(events)
            if event["reason"] == reason
        }

    notices = first(NOTICE)
    evictions = first(EVICTED)
    assert notices.keys() == evictions.keys() == outcome.shown == story.spenders
    waits = {name: (evictions[name] - notices[name]).total_seconds() for name in notices}
    print(f"seconds from the notice to the eviction: {waits}")  # noqa: T201
    assert min(waits.values()) >= GRACE_SECONDS
    # Nothing has replaced the evicted pods. The Job's pod may still be shutting down.
    left = {name for name, pod in outcome.pods.items() if "deletionTimestamp" not in pod["metadata"]}
    assert left == {"memory-only"}
    assert outcome.pods["stubborn"]["metadata"]["deletionGracePeriodSeconds"] == 300
    assert "memory-only" in outcome.after_grant
    assert running(story.sister) == ["sister"]


@pytest.mark.runs_before("test_the_emergency_switch_admits_pods_while_etcd_is_down")
def test_a_pod_that_asks_for_a_day_to_shut_down_stops_spending_after_five_minutes(story: Story) -> None:
    team = story.team
    story.outcome.result()

    team.node.kubectl("wait", team.namespace, "pod/stubborn", "--for=delete", "--timeout=500s")

    until(team.charged_objects, {"memory-only"})
    team.node.kubectl("delete", "namespace", team.name, story.sister.name, "--wait=false")
