"""What `kubectl quota why` says about files that a stand-alone server can't try in a dry run."""

from collections.abc import Callable, Iterator

import pytest
import yaml

from apis.meta.values import Object
from quotaapi.cli.kubectl_quota import main
from tests.helpers.clients.api import have
from tests.helpers.objects.builders import a_binding, a_core, a_profile, a_quota, a_shoot, an_object
from tests.helpers.server.process import ServerProcess

pytestmark = pytest.mark.integration

Why = Callable[..., tuple[int, str]]
NAMESPACE = "garden-dev"
ONE_CPU = {"containers": [{"name": "main", "image": "none", "resources": {"requests": {"cpu": "1"}}}]}
NINE_CPUS = {"requests": {"cpu": "9"}}


def limit_range(machines: int) -> Object:
    spec = {"limits": [{"type": "Shoot", "max": {"machines": str(machines)}}]}
    return an_object("ShootLimitRange", name="sizes", namespace=NAMESPACE, spec=spec)


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("server") / "data") as started:
        team = a_quota(name="team", scope="shared", metrics={"requests.cpu": "4"}, selects={})
        have(started.request, a_profile(), team, a_binding(), limit_range(2), a_shoot("existing"))
        yield started


@pytest.fixture
def why(server, tmp_path, capsys) -> Why:
    def run(*objects: Object) -> tuple[int, str]:
        file = tmp_path / "file.yaml"
        file.write_text(yaml.safe_dump_all(objects))
        code = main([f"--kubeconfig={server.data_dir}/admin.kubeconfig", "-n", NAMESPACE, "why", "-f", str(file)])
        return code, capsys.readouterr().out

    return run


def deployment(kind: str = "Deployment", version: str = "apps/v1", **spec: object) -> Object:
    return a_core(kind, "web", spec={"template": {"spec": ONE_CPU}, **spec}) | {"apiVersion": version}


def pod(**container: object) -> Object:
    return a_core("Pod", "web", spec={"containers": [ONE_CPU["containers"][0] | container]})


def cron_job(**job_spec: object) -> Object:
    spec = {"schedule": "@daily", "jobTemplate": {"spec": {"template": {"spec": ONE_CPU}, **job_spec}}}
    return a_core("CronJob", "web", spec=spec) | {"apiVersion": "batch/v1"}


@pytest.mark.parametrize(
    ("obj", "named"),
    [
        (deployment("Deploymnet"), '"Deploymnet"'),
        (deployment(version="v1"), '"Deployment"'),
        (deployment(version="app/v1"), '"app/v1"'),
        (a_shoot() | {"kind": "Shot"}, '"Shot"'),
        (a_core("ResourceClam", "gpu") | {"apiVersion": "resource.k8s.io/v1"}, '"ResourceClam"'),
        (pod(resource=NINE_CPUS), "spec.containers[0].resource"),
        (pod(resources={"requests": {"cpu": "1"}, "limit": {"cpu": "9"}}), "spec.containers[0].resources.limit"),
        (pod(resources={"requests": {"cpu": "1", "cpus": "9"}}), "spec.containers[0].resources.requests.cpus"),
        (deployment(template={"spec": {"containers": {"resources": NINE_CPUS}}}), "spec.template.spec.containers"),
        (deployment(replica=9), "spec.replica"),
        (deployment(replicas="9"), "spec.replicas"),
        (cron_job(paralelism=9), "spec.jobTemplate.spec.paralelism"),
        (a_core("PersistentVolumeClaim", "data", spec={"resource": {}}), "spec.resource"),
    ],
)
def test_a_file_with_a_slip_may_not_fit(why: Why, obj: Object, named: str) -> None:
    code, output = why(obj)

    assert code == 4
    assert named in output


@pytest.mark.parametrize(
    "obj",
    [deployment(replicas=4, strategy=None), cron_job(parallelism=2), pod(env=[]), a_core("ConfigMap", "web", data={})],
)
def test_a_correct_file_fits(why: Why, obj: Object) -> None:
    assert why(obj)[0] == 0


def test_a_pod_whose_only_resources_are_misspelled_is_told_about_the_field(why: Why) -> None:
    code, output = why(a_core("Pod", "web", spec={"containers": [{"name": "main", "resource": NINE_CPUS}]}))

    assert code == 3  # The quota requires a request for CPUs.
    assert "spec.containers[0].resource" in output


@pytest.mark.parametrize(
    ("others", "expected"),
    [([], 3), ([a_core("ConfigMap", "settings")], 3), ([limit_range(2), a_binding()], 3), ([limit_range(3)], 4)],
)
def test_a_refused_shoot_does_not_fit_unless_its_file_changes_the_rules(why: Why, others, expected: int) -> None:
    code, output = why(a_shoot(machines=3), *others)

    assert code == expected
    assert "sizes" in output
