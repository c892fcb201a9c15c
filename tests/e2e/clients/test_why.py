"""`kubectl quota why` for the objects of a cluster."""

import random
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path

import pytest

from quotaapi import __version__
from quotaapi.cli.kubectl_quota import main
from quotaapi.cli.kubectl_quota.commands import DOES_NOT_FIT, MAY_NOT_FIT
from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.applications import (
    GPU,
    GPU_TEMPLATE,
    UNITS,
    a_kind,
    a_volume_claim,
    a_workload,
    apply,
    as_yaml,
    is_complete,
    pod_spec_of,
    random_releases,
    try_release,
    was_refused,
    with_gpu,
    with_scratch,
)
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import Metering, Team, a_definition, create_namespaces
from tests.helpers.kubernetes.people import user_with_role
from tests.helpers.objects.builders import a_core, a_meter

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

Why = Callable[..., tuple[int, str]]
FITS = 0
SMALL = {"requests.cpu": "4", "requests.storage": "10Gi"}


@pytest.fixture(scope="module")
def metering(environment, tmp_path_factory) -> Iterator[Metering]:
    """One meter for all tests. Its Meters select every team, and only warn about Services."""
    with Metering(environment.cluster, tmp_path_factory.mktemp("why")) as shared:
        meter = partial(a_meter, namespaceSelector={"matchExpressions": [{"key": "team", "operator": "Exists"}]})
        shared.start()
        shared.enforce(
            meter("pods", prices=[{"metric": "requests.cpu", "perHour": "0.04"}]),
            meter("persistentvolumeclaims"),
            meter("resourceclaims.resource.k8s.io", version="v1"),
            meter("services", action="Warn"),
        )
        yield shared


@pytest.fixture
def team(request: pytest.FixtureRequest, metering: Metering) -> Team:
    return metering.team(getattr(request, "param", SMALL))


@pytest.fixture
def why(cluster: RealCluster, team: Team, tmp_path: Path, capsys) -> Why:
    """Runs the command, normally as a team member, and returns its exit code and output.

    In the output, the team's quota is called `shop/team`.
    """
    namespace = team.namespaces[0]
    member = user_with_role(cluster, namespace, "edit", team.name)
    file = tmp_path / "objects.yaml"

    def run(*objects: Object, stored: str = "", who: Path = member) -> tuple[int, str]:
        file.write_bytes(as_yaml(objects))
        code = main([f"--kubeconfig={who}", "-n", namespace, "why", stored or f"--filename={file}"])
        return code, "".join(capsys.readouterr()).replace(namespace, "shop").replace(team.name, "team")

    return run


def limited(limits: Mapping[str, str]) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("team", [limits], indirect=True, ids=[""])


def expect(result: tuple[int, str], code: int, *facts: str) -> None:
    verdict = {FITS: "It fits.", DOES_NOT_FIT: "It does not fit.", MAY_NOT_FIT: "It may not fit."}[code]
    assert (result[0], result[1].splitlines()[0]) == (code, verdict), result[1]
    assert mentions(" ".join(result[1].split()), verdict, *facts), result[1]


def assert_documented(result: tuple[int, str], name: str) -> None:
    documented = example("docs/tasks/kubectl-quota.md", name).splitlines()[1:]
    # A new Meter isn't Ready until earlier writes have ended, which causes a warning.
    lines = [line for line in result[1].splitlines() if not line.startswith("Warning:")]
    assert lines[: len(documented)] == documented


@limited({"requests.cpu": "1"})
def test_the_objects_of_a_file_add_up_even_if_they_need_each_other(team: Team, why: Why) -> None:
    web, worker = (a_workload("Deployment", name, 1, "600m") for name in ("web", "worker"))
    expect(why(web), FITS, "cost 0.02")
    assert_documented(why(web, worker), "why-file")

    for workload in (web, worker):
        pod_spec_of(workload).update(serviceAccountName="shop", priorityClassName="urgent")
    account = a_core("ServiceAccount", "shop")
    priority = a_kind("scheduling.k8s.io/v1", "PriorityClass", "urgent", value=7)
    role = a_kind("rbac.authorization.k8s.io/v1", "Role", "shop")
    expect(why(account, priority, role, web, worker), DOES_NOT_FIT, "needs 1.2", "1 of 1")
    expect(why({"apiVersion": "v1", "kind": "List", "items": [account, priority, role, web, web]}), FITS)
    expect(why(priority, web), MAY_NOT_FIT, "service account")
    expect(why(a_core("Pot", "web")), MAY_NOT_FIT, 'kind "Pot"')
    assert team.claims() == []


@limited({"requests.cpu": "20", "cost": "0.8"})
def test_a_new_image_needs_room_for_the_rollout(cluster, team: Team, why: Why) -> None:
    web = a_workload("Deployment", "web", 3, "6")
    apply(team, web)
    cluster.wait(lambda: is_complete(team, Counter(Pod=3)))
    expect(why(web), FITS, "3 have been admitted")
    exported = cluster.get("deployments,replicasets,pods", "-n", team.namespaces[0])["items"]
    expect(why(*exported), FITS)

    pod_spec_of(web)["containers"][0]["image"] = "newer"
    expect(why(web), DOES_NOT_FIT, "needs 6", "2 of 20", "needs 0.24", "no room for the rollout")
    in_place = a_workload("Deployment", "web", 3, "6", strategy={"rollingUpdate": {"maxSurge": 0}})
    pod_spec_of(in_place)["containers"][0]["name"] = "renamed"
    expect(why(in_place), FITS, "retried")
    expect(why(a_workload("Deployment", "web", 2, "10", strategy={"type": "Recreate"})), FITS)
    expect(why(a_workload("Deployment", "web", 2, "6"), a_workload("Job", "train", 1, "8")), MAY_NOT_FIT, "released")

    apply(team, web)
    cluster.wait(lambda: was_refused(team) and why(stored="deploy/web")[0] == DOES_NOT_FIT)


@limited({GPU: "0", "requests.storage": "10Gi"})
def test_the_devices_and_volumes_of_pods_count(cluster, team: Team, why: Why) -> None:
    pod = with_gpu(a_workload("Pod", "train"))
    expect(why(GPU_TEMPLATE, pod), DOES_NOT_FIT, GPU, "needs 1", "0 of 0")
    expect(why(pod), MAY_NOT_FIT, "ResourceClaimTemplate/gpu")
    apply(team, GPU_TEMPLATE, pod)
    expect(why(stored="pod/train"), DOES_NOT_FIT, GPU, "needs 1")

    expect(why(with_scratch(a_workload("Job", "sort", 1, completions=11))), DOES_NOT_FIT, "needs 11Gi")
    database = a_workload("StatefulSet", "db", 3, volumeClaimTemplates=[a_volume_claim("data", 4)])
    pod_spec_of(database)["containers"][0]["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    expect(why(database), DOES_NOT_FIT, "needs 12Gi")
    apply(team, a_volume_claim("data-db-0", 2))
    expect(why(database), FITS)


def test_an_applied_workload_without_its_pods_does_not_fit(cluster, team: Team, why: Why) -> None:
    job = a_workload("Job", "train", 1, "8")
    apply(team, job)

    assert_documented(why(stored="job/train"), "why-job")
    assert why(job)[0] == why(stored="Jobs.batch/train")[0] == DOES_NOT_FIT
    assert why(stored="job/other")[0] == why(stored="jib/train")[0] == 1

    apply(team, a_workload("Deployment", "web", 7))
    cluster.wait(lambda: mentions(why(stored="deploy/web")[1], "needs 3", "0 of 4", "4 have been"))


def test_limit_ranges_and_resource_quotas_count(cluster, team: Team, why: Why) -> None:
    limit_range = a_core("LimitRange", "sizes", spec={"limits": [{"type": "Container", "max": {"cpu": "2"}}]})
    web = a_workload("Deployment", "web", 3, cpu=None)
    expect(why(web), DOES_NOT_FIT, "failed quota:", "requests.cpu for: main", "Deployment/web", "LimitRange")
    expect(why(limit_range, web), DOES_NOT_FIT, "needs 6")

    apply(team, limit_range, a_core("ResourceQuota", "core", spec={"hard": {"cpu": "3", "secrets": "1"}}))
    # The LimitRanger reads from a cache, and a controller fills in the ResourceQuota's status.
    cluster.wait(lambda: "needs 6" in why(web)[1] and why(a_workload("Job", "small", 3))[0] == FITS)
    expect(why(a_workload("Job", "large", 1, "3")), MAY_NOT_FIT, "maximum cpu usage")
    expect(why(a_workload("Job", "wide", 4)), DOES_NOT_FIT, "ResourceQuota shop/core", "needs 4")
    expect(why(a_core("Secret", "one"), a_core("Secret", "two")), DOES_NOT_FIT, "secrets", "needs 2")


@limited({"pods": "5"})
def test_only_new_pods_have_to_specify_what_a_quota_limits(cluster, team: Team, why: Why) -> None:
    queued = a_workload("Pod", "queued", cpu=None)
    queued["spec"]["schedulingGates"] = [{"name": "example.com/queue"}]
    apply(team, queued, a_workload("Deployment", "web", cpu=None))
    cluster.wait(lambda: len(cluster.get("pods", "-n", team.namespaces[0])["items"]) == 2)
    limit = '-p={"spec":{"metrics":{"requests.cpu":"4"}}}'
    cluster.kubectl("patch", "squota", team.name, "-n", team.namespaces[0], "--type=merge", limit)

    expect(why(stored="pod/queued"), FITS)
    code, shown = why(stored="deployment/web")
    assert code == FITS
    assert mentions(" ".join(shown.split()), "next pod", "requests.cpu for: main")


def test_namespaces_add_up_under_a_shared_quota_even_if_they_are_new(cluster, team: Team, why: Why) -> None:
    name = f"{team.name}-new"
    namespace = a_core("Namespace", name)
    namespace["metadata"]["labels"] = {"team": team.name}
    here, there = (a_workload("Deployment", "web", 3) for _ in range(2))
    there["metadata"]["namespace"] = name

    expect(why(namespace, there), MAY_NOT_FIT, "team-new")
    expect(why(there, who=cluster.admin), MAY_NOT_FIT, "doesn't exist")
    expect(why(namespace, there, who=cluster.admin), FITS)
    expect(why(namespace, here, there, who=cluster.admin), DOES_NOT_FIT, "needs 6")
    bare = a_workload("Deployment", "bare", cpu=None)
    bare["metadata"]["namespace"] = name
    expect(why(namespace, bare, who=cluster.admin), DOES_NOT_FIT, "requests.cpu for: main", "Deployment/bare")
    core = a_core("ResourceQuota", "core", name, spec={"hard": {"memory": "1Gi"}})
    expect(why(namespace, core, there, who=cluster.admin), MAY_NOT_FIT, "ResourceQuota/core", "requests.memory")

    create_namespaces(Team(cluster, team.name, [name]), cluster)
    cluster.wait(lambda: mentions(why(here, there, who=cluster.admin)[1], "does not fit", "needs 6"))
    cluster.kubectl("delete", "namespace", name, "--wait=false")


def test_an_unchanged_custom_resource_may_still_be_waiting_for_pods(cluster, team: Team, why: Why) -> None:
    training = a_kind("example.com/v1", "Training", "large", spec={"workers": 100})
    cluster.apply(a_definition("trainings"))
    cluster.kubectl("wait", "crd/trainings.example.com", "--for=condition=Established")
    assert apply(team, training)

    expect(why(training, who=cluster.admin), MAY_NOT_FIT, "Training/large")


def test_what_may_run_later_is_not_promised_to_fit(why: Why) -> None:
    def hook(event: str, cpu: str) -> Object:
        job = a_workload("Job", event, 1, cpu)
        job["metadata"]["annotations"] = {"helm.sh/hook": event}
        return job

    def autoscaler(least: int, most: int) -> Object:
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
        spec = {"scaleTargetRef": target, "minReplicas": least, "maxReplicas": most}
        return a_kind("autoscaling/v2", "HorizontalPodAutoscaler", "web", spec=spec)

    web = a_workload("Deployment", "web", 2)
    expect(why(web, hook("pre-install", "4"), hook("post-install", "2")), FITS)
    expect(why(web, hook("post-install", "3")), DOES_NOT_FIT, "needs 5")
    expect(why(web, hook("test", "3")), MAY_NOT_FIT, "Job/test")
    expect(why(web, autoscaler(1, 4)), FITS)
    expect(why(web, autoscaler(1, 9)), MAY_NOT_FIT, "9 replicas")
    expect(why(web, autoscaler(5, 9)), DOES_NOT_FIT, "needs 5")
    backup, report = (a_workload("CronJob", name, 1, "2") for name in ("backup", "report"))
    expect(why(web, backup), FITS)
    expect(why(web, backup, report), MAY_NOT_FIT, "needs 6", "CronJob/report")
    expect(why(a_workload("DaemonSet", "agent")), MAY_NOT_FIT, "nodes")
    expect(why(web, a_definition("databases"), a_kind("monitoring.coreos.com/v1", "ServiceMonitor", "web")), FITS)
    expect(why(a_definition("databases"), a_kind("example.com/v1", "Database", "db")), MAY_NOT_FIT, "Database/db")


@limited({"services": "1", "count/configmaps": "0", "example.com/seats": "3"})
def test_only_what_would_be_refused_does_not_fit(cluster, why: Why) -> None:
    services = [a_core("Service", name, spec={"ports": [{"port": 80}]}) for name in ("one", "two")]
    for code, printed in (why(*services), why(a_core("ConfigMap", "unmetered"))):
        assert (code, printed.splitlines()[0]) == (FITS, "It exceeds a quota, but would be admitted.")

    seats = {"metrics": {"example.com/seats": 2}}
    claims = [a_kind("garden.sapcloud.io/v1beta1", "QuotaClaim", name, spec=seats) for name in ("one", "two")]
    expect(why(*claims, who=cluster.admin), DOES_NOT_FIT, "needs 4")


@pytest.mark.parametrize("seed", [*range(4), *(pytest.param(n, marks=pytest.mark.exhaustive) for n in range(4, 40))])
def test_the_verdict_predicts_whether_anything_is_refused(
    cluster, metering: Metering, tmp_path: Path, seed: int
) -> None:
    """Installs a random application, and then upgrades it. The limits are at or just below what it needs."""
    pick = random.Random(seed)
    releases = random_releases(pick)
    limits = Counter(releases[seed // 2 % 2].usage)
    limits[pick.choice(sorted(+limits))] -= seed % 2
    team = metering.team({metric: f"{limits[metric]}{unit}" for metric, unit in UNITS.items()})
    file = tmp_path / "release.yaml"

    for release in releases:
        file.write_bytes(as_yaml(release.objects))
        code = main([f"--kubeconfig={cluster.admin}", "-n", team.namespaces[0], "why", f"--filename={file}"])
        is_refused = try_release(team, release)
        assert code == (DOES_NOT_FIT if is_refused else FITS), file.read_text()
        if is_refused:
            break
    cluster.kubectl("delete", "--wait=false", "--all", "deployments,statefulsets,jobs", "-n", team.namespaces[0])


def test_the_version_is_that_of_this_server_and_not_of_kube_apiserver(cluster, team, capsys) -> None:
    who = user_with_role(cluster, team.namespaces[0], "view", team.name)

    assert main([f"--kubeconfig={who}", "version"]) == 0
    assert capsys.readouterr().out.endswith(f"Server Version: {__version__}\n")
