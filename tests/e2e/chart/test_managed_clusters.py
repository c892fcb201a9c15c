"""The advice for GKE and EKS works in clusters that imitate their restrictions."""

from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from subprocess import CompletedProcess

import pytest

from hack.generate_chart import CHART
from quotaapi.cli.register.chart import OWNER
from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster, try_create
from tests.helpers.kubernetes.environment import Environment, Served, quotaapi, served
from tests.helpers.kubernetes.fleet import Fleet
from tests.helpers.kubernetes.metering import Metering, create_namespaces
from tests.helpers.kubernetes.people import RBAC, person, refusal, wait_allowed
from tests.helpers.objects.admission_configurations import a_policy, a_policy_binding, a_rule
from tests.helpers.objects.builders import a_pod
from tests.helpers.server import chart
from tests.helpers.server.python_process import python

pytestmark = [pytest.mark.e2e, pytest.mark.exhaustive, pytest.mark.timeout(900)]

PAGE = "docs/reference/platforms.md"
DEVELOPERS = "developers@example.com"
PROFILES = {"verb": "list", "group": "garden.sapcloud.io", "resource": "cloudprofiles"}
HUB = {"verb": "get", "resource": "configmaps", "namespace": "kube-public", "name": "quotaapi-hub"}


def harden(cluster: RealCluster) -> None:
    """Refuses bindings to system:authenticated."""
    rule = a_rule(apiGroups=[RBAC], resources=["rolebindings", "clusterrolebindings"], operations=["CREATE", "UPDATE"])
    expression = "!has(object.subjects) || object.subjects.all(subject, subject.name != 'system:authenticated')"
    policy = a_policy("hardened", expression, matchConstraints={"resourceRules": [rule]})
    cluster.apply(policy, a_policy_binding("hardened"))
    trial = ("create", "rolebinding", "trial", "--role=none", "--group=system:authenticated", "--dry-run=server")
    cluster.wait(lambda: b"hardened" in cluster.kubectl(*trial, check=False).stderr)


def wait_for_readers(cluster: RealCluster, attributes: dict[str, str], expected: set[str]) -> None:
    def may_read(group: str) -> bool:
        spec = {"groups": [group, "system:authenticated"], "resourceAttributes": attributes}
        review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": spec}
        answer = try_create(cluster, review, "--validate=false", "-o=jsonpath={.status.allowed}")
        assert answer.returncode == 0, answer.stderr
        return answer.stdout == b"true"

    cluster.wait(lambda: set(filter(may_read, (DEVELOPERS, "guests"))) == expected)


def install_and_narrow(
    cluster: RealCluster, install: Callable[[str], CompletedProcess[str]], attributes: dict[str, str]
) -> None:
    """Installs the chart with the documented reader group, and upgrades it to none."""
    for values, readers in ((example(PAGE, "reader-groups"), {DEVELOPERS}), ("readerGroups: []", set())):
        done = install(values)
        assert done.returncode == 0, done.stderr
        wait_for_readers(cluster, attributes, readers)


def install_hub(cluster: RealCluster, values: str) -> CompletedProcess[str]:
    release = ("quotaapi", str(CHART), "--namespace=quotaapi", "--create-namespace", f"--kubeconfig={cluster.admin}")
    return chart.run("helm", "upgrade", "--install", *release, "--no-hooks", "--values=-", stdin=values)


def plugin(user: Path, *arguments: str) -> CompletedProcess[str]:
    return python.run("-m", "quotaapi.cli.kubectl_quota", *arguments, f"--kubeconfig={user}")


@pytest.fixture(scope="module")
def environment(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Environment]:
    """A hardened hub without reader groups. It has no kubelet, so a registered process replaces the servers' pods."""
    directory = tmp_path_factory.mktemp("managed")
    with running_etcd(directory / "etcd") as etcd, RealCluster(kube_bin, directory / "cluster", etcd.endpoint) as hub:
        harden(hub)
        install_and_narrow(hub, partial(install_hub, hub), PROFILES)
        # `register` refuses to run while the chart's role exists.
        hub.kubectl("delete", "service/quotaapi", f"clusterrole/{OWNER}", "--namespace=quotaapi")
        with served(hub, directory, etcd.endpoint) as started:
            yield started


def test_a_hub_and_a_member_enforce_a_quota(cluster: RealCluster, metering: Metering, fleet: Fleet) -> None:
    east = fleet.new_cluster("east")
    harden(east.cluster)
    joined = fleet.run_join("east", f"--hub-url={east.hub_url}").stdout
    install_and_narrow(east.cluster, lambda values: east.install(joined + values), HUB)
    east.roll_out()
    team = metering.team({"pods": "2"})
    create_namespaces(team, east.cluster)
    metering.start()
    metering.enforce(team.meter("pods"), clusters=2)

    for place in (cluster, east.cluster):
        place.apply(a_pod("first", team.namespaces[0]))
    for place in (cluster, east.cluster):
        assert f"exceeded quota: {team.name}" in refusal(try_create(place, a_pod("second", team.namespaces[0])))
    assert mentions(plugin(person(east.cluster, "ann")).stderr, "kube-public/quotaapi-hub", "readerGroups")


def test_register_binds_only_the_given_groups(cluster: RealCluster, server: Served) -> None:
    register = partial(quotaapi, cluster, "register", "--external-name=localhost", f"--port={server.port}")
    cluster.kubectl("delete", "clusterrolebinding", "quotaapi:cloudprofile-reader")
    with pytest.raises(AssertionError, match="hardened"):
        register()

    register(f"--reader-groups={DEVELOPERS}")
    wait_for_readers(cluster, PROFILES, {DEVELOPERS})
    register("--reader-groups=")
    wait_for_readers(cluster, PROFILES, set())


def test_the_two_roles_that_an_error_names_are_enough_for_a_team(cluster: RealCluster, metering: Metering) -> None:
    team = metering.team({"pods": "2"})
    place = f"--namespace={team.namespaces[0]}"
    user = person(cluster, "eve", "vision")
    quota = f"--quota={team.namespaces[0]}/{team.name}"
    commands = [(place,), ("request", "more", place, quota, "--metric=pods=1", "--reason=More.")]
    for command in commands:
        assert mentions(plugin(user, *command).stderr, "quotaapi:view", "quotaapi:edit")

    cluster.shell(example(PAGE, "team-roles").replace("-n lab", place))
    wait_allowed(cluster, user, "create", "quotarequests", place)

    for command in commands:
        done = plugin(user, *command)
        assert done.returncode == 0, done.stderr
