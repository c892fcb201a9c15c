"""Each mistake with a member makes `quotaapi doctor` fail where it can be seen, and doctor's advice cures it."""

import re
import sys
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from apis.garden.v1beta1.common.fields import enforced_condition
from apis.garden.v1beta1.metering.meter import FAILURE_POLICY_LABEL
from apis.meta.encoding.codec import decode_json
from apis.meta.unstructured import text_at
from quotaapi.cli.doctor.cluster_checks import check_hub
from quotaapi.cli.doctor.findings import Severity
from quotaapi.meter.cluster.hub import HEALTH_PATH
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster, try_create
from tests.helpers.kubernetes.fleet import Fleet, Member
from tests.helpers.kubernetes.metering import Metering, Team, create_namespaces
from tests.helpers.objects.admission_configurations import a_policy, a_policy_binding, a_rule
from tests.helpers.objects.builders import a_core, a_meter, a_pod
from tests.helpers.objects.doctor_states import LABEL, SOUND
from tests.helpers.server.chart import run
from tests.helpers.server.python_process import python

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

METERED = "quota.garden.sapcloud.io/metered"


@dataclass
class Scene:
    """A healthy hub and member. Both have the team's namespace, whose quota allows one pod."""

    hub: RealCluster
    east: Member
    team: Team

    @property
    def namespace(self) -> str:
        return self.team.namespaces[0]

    def hub_errors(self) -> str:
        """Runs doctor against the hub, and returns its errors with their advice."""
        done = python.run("-m", "quotaapi", "doctor", f"--kubeconfig={self.hub.admin}")
        errors = "".join(re.findall(r"^error.*\n(?: .*\n)*", done.stdout, re.MULTILINE))
        assert done.returncode == bool(errors), done.stdout + done.stderr
        return errors

    def member_errors(self) -> str:
        """Returns the errors of a member's check `Hub`. The meter has no pod here, so doctor itself can't ask it."""
        code, body = self.east.meters[0].request("GET", f"/{HEALTH_PATH}")
        faults = [] if code == 200 else [decode_json(body.encode()).value]
        state = replace(SOUND, hub_faults={fault["reason"]: fault["message"] for fault in faults})
        return "".join(finding.problem for finding in check_hub(state) if finding.severity is Severity.ERROR)

    def enforced(self) -> str:
        condition = enforced_condition(self.team.quota())
        return " ".join(text_at(condition, field) for field in ("status", "reason", "message"))

    def until(self, read: Callable[[], str], *facts: str) -> str:
        """Waits until `read` mentions the facts, and returns its result. Without facts, the result must be empty."""
        results = [""]

        def is_expected() -> bool:
            results.append(read())
            return mentions(results[-1], *facts) if facts else not results[-1]

        try:
            self.hub.wait(is_expected, seconds=180)
        finally:
            print(results[-1])  # noqa: T201 -- pytest shows it if the test has failed
        return results[-1]

    def until_healthy(self) -> None:
        self.until(self.member_errors)
        self.until(self.hub_errors)

    def refusal(self) -> str:
        """Returns why the member would refuse a pod, or an empty string if it wouldn't."""
        done = try_create(self.east.cluster, a_pod("next", self.namespace), "--dry-run=server")
        return done.stderr.decode() if done.returncode else ""

    def label(self, cluster: RealCluster, *labels: str) -> None:
        cluster.kubectl("label", "namespace", self.namespace, "--overwrite", *labels)

    def follow(self, advice: str, pattern: str) -> None:
        """Runs the command that `pattern` finds in some advice, against the hub."""
        (command,) = re.findall(pattern, advice)
        setup = f"export KUBECONFIG={self.hub.admin} PATH={Path(sys.executable).parent}:$PATH"
        done = run("bash", "-c", f"{setup}; {command}")
        assert done.returncode == 0, done.stderr


@pytest.fixture
def scene(metering: Metering, fleet: Fleet) -> Scene:
    team = metering.team({"pods": "1"})
    made = Scene(fleet.hub, fleet.join("east", f"--namespaces={team.namespaces[0]}"), team)
    metering.start("--reservation-timeout=5s")
    create_namespaces(team, made.east.cluster)
    for cluster in (made.east.cluster, made.hub):
        made.label(cluster, f"{METERED}=true")
    metering.enforce(a_meter(namespaceSelector={"matchLabels": LABEL}), clusters=2)
    metering.wait_ready("pods", clusters=2)
    made.until_healthy()
    return made


def labels_in(advice: str) -> list[str]:
    return re.findall(r"quota\.\S+=\w+", advice)


def test_labels_that_are_only_on_the_hub(scene: Scene, metering: Metering) -> None:
    member = scene.east.cluster
    # The member may not charge this namespace, so it is right not to meter its own of the same name.
    (unrelated,) = metering.team({"pods": "1"}).namespaces
    scene.hub.kubectl("label", "namespace", unrelated, f"{METERED}=true")
    member.apply(a_core("Namespace", unrelated))

    scene.label(member, f"{METERED}-")
    scene.until(scene.member_errors, "NotMetered")
    member.apply(a_pod("first", scene.namespace), a_pod("second", scene.namespace))
    scene.until(scene.enforced, "False", "NamespacesNotMetered", "east")
    scene.label(member, *labels_in(scene.until(scene.hub_errors, "east", scene.namespace)))
    scene.until_healthy()
    scene.until(scene.refusal, "exceeded quota")

    scene.label(scene.hub, f"{FAILURE_POLICY_LABEL}=Ignore")
    scene.until(scene.member_errors, "FailsOpenOnlyOnHub")
    scene.until(scene.enforced, "True", "local", "east", "does not fail open")
    advice = scene.until(scene.hub_errors, "east", scene.namespace)
    scene.label(member, f"{FAILURE_POLICY_LABEL}=Fail")
    scene.until_healthy()
    scene.label(member, *labels_in(advice))
    scene.until(scene.enforced, "east", "admits")
    scene.until_healthy()
    scene.east.partition()
    member.apply(a_pod("third", scene.namespace))


@pytest.mark.exhaustive
def test_a_cluster_that_is_rebuilt_under_its_old_name(scene: Scene, fleet: Fleet) -> None:
    scene.east.cluster.apply(a_pod("old", scene.namespace))
    scene.east.meters[0].kill9()
    scene.east = fleet.new_cluster("rebuilt")
    create_namespaces(scene.team, scene.east.cluster)
    scene.label(scene.east.cluster, f"{METERED}=true")

    joined = fleet.run_join("east", f"--hub-url={scene.east.hub_url}")
    assert joined.returncode == 0
    assert mentions(joined.stderr, "rebuilt", "quotaapi doctor")
    assert scene.east.install(joined.stdout).returncode == 0
    scene.east.roll_out()
    scene.until(scene.refusal, "another cluster")

    scene.follow(scene.until(scene.member_errors, "another cluster"), r"`(kubectl patch .*)`")

    scene.until_healthy()
    scene.until(scene.refusal)


@pytest.mark.exhaustive
def test_a_member_whose_object_is_lost(scene: Scene) -> None:
    # As after restoring a snapshot from before the member joined, only its account and roles remain.
    scene.hub.kubectl("delete", "meteredcluster", "east")
    scene.until(scene.refusal, "MeteredCluster", "east")
    scene.until(scene.member_errors, "MeteredCluster", "east")

    scene.follow(scene.until(scene.hub_errors, "quotaapi-member-east"), r"\$ (quotaapi join .*)")

    scene.until_healthy()
    scene.until(scene.refusal)

    scene.hub.kubectl("delete", "meteredcluster", "east")
    scene.follow(scene.until(scene.hub_errors, "quotaapi-member-east"), r"`(kubectl .* delete .*)`")
    scene.until(scene.hub_errors)


@pytest.mark.exhaustive
def test_a_policy_that_refuses_the_meters_claims(scene: Scene) -> None:
    scene.east.cluster.apply(a_pod("ended", scene.namespace))
    rule = a_rule(resources=["quotaclaims", "quotaclaims/status"], operations=["*"])
    scene.hub.apply(a_policy("no-claims", matchConstraints={"resourceRules": [rule]}), a_policy_binding("no-claims"))
    try:
        scene.until(scene.refusal, "no-claims")
        scene.east.cluster.kubectl("delete", "pod", "ended", "-n", scene.namespace)

        scene.until(scene.hub_errors, "Bill", "east", scene.namespace, "docs/tasks/bill.md")
        assert "no-claims" in scene.east.meters[0].log()
    finally:
        scene.hub.kubectl("delete", "validatingadmissionpolicies,validatingadmissionpolicybindings", "no-claims")

    scene.until_healthy()
    assert scene.team.claims() == []
