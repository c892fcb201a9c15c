"""The guide to pipelines and notebooks, with the real Airflow and JupyterHub.

`tests/e2e/README.md` says how to install them.
"""

import os
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener

import pytest
import yaml

from apis.meta.encoding.codec import encode
from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.environment import Served, wait_until_discovered
from tests.helpers.kubernetes.metering import Metering
from tests.helpers.network.ports import reserved_port
from tests.helpers.objects.builders import a_core, a_meter, a_pod
from tests.helpers.server.process import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.exhaustive, pytest.mark.timeout(900)]

PAGE = "docs/tasks/pipelines.md"
TOKEN = "token-of-the-test"
DAG = """
from datetime import datetime
from airflow.sdk import DAG
from airflow.providers.standard.operators.bash import BashOperator

with DAG("nightly", schedule="@once", start_date=datetime(2020, 1, 1), is_paused_upon_creation=False):
    for number in range(4):
        BashOperator(task_id=f"task-{number}", bash_command="true")
"""
HUB = """
c.JupyterHub.bind_url = "http://127.0.0.1:{0}"
c.JupyterHub.hub_bind_url = "http://127.0.0.1:{1}"
c.ConfigurableHTTPProxy.api_url = "http://127.0.0.1:{2}"
c.JupyterHub.authenticator_class = "null"
c.Authenticator.allowed_users = ["ada", "bob"]
c.JupyterHub.allow_named_servers = True
c.JupyterHub.services = [dict(name="test", api_token="{token}")]
c.JupyterHub.load_roles = [dict(name="test", services=["test"], scopes=["admin:servers"])]
c.KubeSpawner.start_timeout = 600
"""
WITH_SIDECAR = """
c.JupyterHub.tornado_settings = dict(slow_spawn_timeout=0)
c.KubeSpawner.enable_user_namespaces = False
c.KubeSpawner.namespace = "{namespace}"
c.KubeSpawner.pod_name_template = "notebook"
c.KubeSpawner.extra_containers = [dict(name="sidecar", image="sidecar")]
c.KubeSpawner.port = {port}
c.KubeSpawner.http_timeout = 600
c.KubeSpawner.poll_interval = 1
"""


@pytest.fixture(scope="module", autouse=True)
def deletion_policy(environment) -> Iterator[None]:
    """The policy that the chart installs by default."""
    policy = str(ROOT / "hack/helm-chart/policies/deletion.yaml")
    environment.cluster.kubectl("apply", "-f", policy)
    yield
    environment.cluster.kubectl("delete", "-f", policy)


@contextmanager
def running(command: str, directory: Path, environment: Mapping[str, str]) -> Iterator[Path]:
    """Runs a shell command, yields its log file, and then kills the command and its children."""
    log = directory / "program.log"
    with log.open("wb") as output:
        process = subprocess.Popen(
            ["sh", "-c", command],
            cwd=directory,
            env={**os.environ, **environment},
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
    try:
        yield log
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def workloads(cluster: RealCluster, namespace: str) -> Object:
    path = f"/apis/garden.sapcloud.io/v1beta1/namespaces/{namespace}/usagereports?groupBy=workload"
    (report,) = yaml.safe_load(cluster.kubectl("get", "--raw", path).stdout)["items"]
    return {row["name"]: row["used"]["requests.cpu"] for row in report["rows"]}


def configure_airflow(home: Path, namespace: str, kubeconfig: Path) -> dict[str, str]:
    """Writes Airflow's files, and returns its environment."""
    (home / "airflow.cfg").write_text(example(PAGE, "airflow"))
    (home / "dags").mkdir()
    (home / "dags/nightly.py").write_text(DAG)
    template = a_pod("task", namespace)
    template["spec"]["containers"][0]["name"] = "base"
    (home / "pod.yaml").write_text(yaml.safe_dump(template))
    return {
        "AIRFLOW_HOME": str(home),
        "AIRFLOW__API_AUTH__JWT_SECRET": TOKEN,
        "AIRFLOW__CORE__EXECUTOR": "KubernetesExecutor",
        "AIRFLOW__CORE__LOAD_EXAMPLES": "False",
        "AIRFLOW__KUBERNETES_EXECUTOR__IN_CLUSTER": "False",
        "AIRFLOW__KUBERNETES_EXECUTOR__CONFIG_FILE": str(kubeconfig),
        "AIRFLOW__KUBERNETES_EXECUTOR__NAMESPACE": namespace,
        "AIRFLOW__KUBERNETES_EXECUTOR__POD_TEMPLATE_FILE": str(home / "pod.yaml"),
    }


@pytest.mark.skipif(not shutil.which("airflow"), reason="airflow is not on the PATH")
def test_airflow_waits_for_quota_and_through_outages(
    cluster: RealCluster, server: Served, metering: Metering, tmp_path: Path
) -> None:
    team = metering.team({"requests.cpu": "2"})
    namespace = team.namespaces[0]
    cluster.kubectl("label", "namespace", namespace, "quota.garden.sapcloud.io/metered=true")
    cluster.kubectl("apply", "-n", namespace, "-f-", stdin=example(PAGE, "limit-range").encode())
    (meter,) = metering.start()
    metering.enforce(team.meter())
    command = "airflow db migrate && airflow dags reserialize && airflow scheduler --skip-serve-logs"

    with running(command, tmp_path, configure_airflow(tmp_path, namespace, cluster.admin)) as log:
        cluster.wait(lambda: log.read_text().count("Kube ApiException") > 5, 400)
        assert "exceeded quota:" in log.read_text()
        assert workloads(cluster, namespace) == {f"{namespace}/DAG/nightly": "2"}

        server.stop()
        try:
            cluster.wait(lambda: "unable to check quotas" in log.read_text())
            meter.kill9()
            cluster.wait(lambda: "failed calling webhook" in log.read_text())
        finally:
            server.start()
        meter.launch()
        meter.wait_ready()
        wait_until_discovered(cluster)
        raised = '-p={"spec":{"metrics":{"requests.cpu":"4"}}}'
        cluster.kubectl("patch", "quotas.garden.sapcloud.io", team.name, "-n", namespace, "--type=merge", raised)

        cluster.wait(lambda: len(cluster.get("pods", "-n", namespace, "-l", "try_number=1")["items"]) == 4)
        assert "Failing task" not in log.read_text()


def spawn(port: int, user: str, name: str) -> str:
    """Asks JupyterHub for a notebook, and returns the error message, or an empty string."""
    url = f"http://127.0.0.1:{port}/hub/api/users/{user}/servers/{name}"
    request = Request(url, method="POST", headers={"Authorization": f"token {TOKEN}"})
    try:
        with build_opener(ProxyHandler({})).open(request, timeout=60):
            return ""
    except HTTPError as error:
        with error:
            return str(yaml.safe_load(error)["message"])


@contextmanager
def running_hub(cluster: RealCluster, directory: Path, kubeconfig: Path, settings: str = "") -> Iterator[int]:
    """Runs JupyterHub with the guide's configuration and further settings, and yields the port of its API."""
    ports = [reserved_port(cluster) for _ in range(3)]
    configuration = example(PAGE, "jupyterhub") + HUB.format(*ports, token=TOKEN) + settings
    (directory / "jupyterhub_config.py").write_text(configuration)
    # JupyterHub would start its proxy in another process group, which would outlive the test.
    command = (
        f"configurable-http-proxy --ip 127.0.0.1 --port {ports[0]} --api-ip 127.0.0.1 --api-port {ports[2]} & "
        "jupyterhub --Proxy.should_start=False"
    )
    with running(command, directory, {"KUBECONFIG": str(kubeconfig), "CONFIGPROXY_AUTH_TOKEN": TOKEN}) as log:
        cluster.wait(lambda: "JupyterHub is now running" in log.read_text(), 300)
        yield ports[1]


@pytest.mark.skipif(not shutil.which("jupyterhub"), reason="jupyterhub is not on the PATH")
def test_each_notebook_user_has_a_quota_and_a_readable_refusal(
    cluster: RealCluster, metering: Metering, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    quota = yaml.safe_load(example(PAGE, "notebook-quota"))
    cluster.apply(a_core("Namespace", "quotas"), a_core("Namespace", "physics-ada"), quota)
    cleanup = "delete --wait=false --ignore-not-found namespace quotas physics-ada physics-bob"
    request.addfinalizer(lambda: cluster.kubectl(*cleanup.split()))
    cluster.kubectl(*shlex.split(example(PAGE, "existing-users"))[1:])
    metering.start()
    metering.enforce(a_meter(namespaceSelector={"matchLabels": {"quota.garden.sapcloud.io/metered": "true"}}))

    with running_hub(cluster, tmp_path, cluster.admin) as port:
        for user in ("ada", "bob"):
            assert [spawn(port, user, name) for name in ("first", "second")] == ["", ""]
            refusal = spawn(port, user, "third")
            assert mentions(refusal, "exceeded quota", "quotas/notebooks", "requests.cpu")
            assert "HTTP" not in refusal
            assert "webhook" not in refusal
            assert workloads(cluster, f"physics-{user}") == {f"physics-{user}/Notebook/{user}": "2"}


def report_notebook(cluster: RealCluster, namespace: str, state: Object) -> None:
    """Reports the state of the notebook's container, as a kubelet would. The sidecar keeps running."""
    containers = [
        {"name": name, "image": name, "state": own, "ready": "running" in own}
        for name, own in (("notebook", state), ("sidecar", {"running": {}}))
    ]
    patch = encode({"status": {"phase": "Running", "podIP": "127.0.0.1", "containerStatuses": containers}}).decode()
    cluster.kubectl("patch", "pod/notebook", "-n", namespace, "--subresource=status", "--patch", patch)


def is_ready(port: int, user: str, name: str) -> bool:
    request = Request(f"http://127.0.0.1:{port}/hub/api/users/{user}", headers={"Authorization": f"token {TOKEN}"})
    with build_opener(ProxyHandler({})).open(request, timeout=60) as response:
        return bool(yaml.safe_load(response)["servers"].get(name, {}).get("ready"))


def start_notebook(cluster: RealCluster, namespace: str, port: int) -> str:
    """Starts Ada's notebook on a node, and returns its pod's uid once JupyterHub can reach it."""
    cluster.wait(lambda: not spawn(port, "ada", "lab"))
    cluster.kubectl("wait", "-n", namespace, "pod/notebook", "--for=create", "--timeout=100s")
    binding = a_core("Binding", "notebook", namespace, target={"name": "node"})
    cluster.kubectl("create", "-f-", stdin=encode(binding))
    report_notebook(cluster, namespace, {"running": {}})
    cluster.wait(lambda: is_ready(port, "ada", "lab"))
    return str(cluster.get("pod/notebook", "-n", namespace)["metadata"]["uid"])


@pytest.mark.skipif(not shutil.which("jupyterhub"), reason="jupyterhub is not on the PATH")
def test_a_hub_with_only_its_role_starts_a_notebook_with_a_sidecar_again(
    cluster: RealCluster, metering: Metering, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    team = metering.team({"pods": "1"})
    (namespace,) = team.namespaces
    request.addfinalizer(lambda: cluster.kubectl("delete", "pods", "--all", "-n", namespace, "--force"))
    cluster.kubectl("label", "namespace", namespace, "quota.garden.sapcloud.io/metered=true")
    resources = "--resource=pods,persistentvolumeclaims,secrets,services,events"
    cluster.kubectl("create", "role", "hub", "-n", namespace, "--verb=get,list,watch,create,delete", resources)
    cluster.kubectl("create", "rolebinding", "hub", "-n", namespace, "--role=hub", "--user=hub")
    metering.start()
    metering.enforce(team.meter())
    kubeconfig = cluster.kubeconfig("hub", cluster.users.client("hub"))
    # There is no kubelet, so a plain web server answers in the notebook's place.
    notebook_port = reserved_port(cluster)
    (empty := tmp_path / "notebook").mkdir()

    with (
        running(f"{sys.executable} -m http.server --bind 127.0.0.1 {notebook_port}", empty, {}),
        running_hub(
            cluster, tmp_path, kubeconfig, WITH_SIDECAR.format(namespace=namespace, port=notebook_port)
        ) as port,
    ):
        first = start_notebook(cluster, namespace, port)
        report_notebook(cluster, namespace, {"terminated": {"exitCode": 0}})
        cluster.wait(lambda: not cluster.get("pods", "-n", namespace)["items"], 60)

        assert start_notebook(cluster, namespace, port) != first
