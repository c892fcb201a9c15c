"""quotaapi on the node, installed by its guide, and the teams that use it."""

import secrets
import subprocess
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

import yaml

from apis.meta.encoding import codec
from apis.meta.types.quantity import nanos_of
from hack.release_files import package_chart
from tests.helpers.clients.api import Object
from tests.helpers.documented import example
from tests.helpers.kubernetes.helm import VALUES_FILE, add_values
from tests.helpers.server.process import GROUP_PATH, ROOT
from tests.node.node import BUSYBOX, TIMEOUT, Node, decode, until

NAMESPACE = "quotaapi"
OURS = f"--namespace={NAMESPACE}"
BACKGROUND = "runs-in-background"
"""The label of the pods that outlast a test. A drain must leave them alone."""

_METERED = "quota.garden.sapcloud.io/metered"


def install(node: Node) -> None:
    """Installs a release's chart with the web UI.

    Its pods run under the Pod Security Standard `restricted`, and with a random uid.
    """
    node.apply(_namespace(NAMESPACE, {"pod-security.kubernetes.io/enforce": "restricted"}))
    # This is how OpenShift runs pods.
    uid = 1_000_000_000 + secrets.randbelow(1_000_000)
    identity = {"runAsUser": uid, "runAsGroup": 0, "fsGroup": uid}
    with TemporaryDirectory() as folder:
        file = Path(folder, VALUES_FILE)
        file.write_text(example("docs/tasks/install.md", "first-values"))
        add_values(file, yaml.safe_dump({"global": {"securityContext": identity}, "verify": True}))
        chart = package_chart(Path(folder), Path(folder), "quotaapi")
        command = example("docs/tasks/install.md", "install").replace("hack/helm-chart", str(chart))
        node.shell(command, cwd=Path(folder))
    change_values(node, example("docs/tasks/ui.md", "enable-page"))


def install_command() -> list[str]:
    """Returns the guide's command, changed to read its values from standard input."""
    return example("docs/tasks/install.md", "install").replace(VALUES_FILE, "-").split()


def prepare_clone(node: Node, folder: Path) -> None:
    """Gives a folder what the guides' Helm commands need: the chart, and the installation's values file."""
    (folder / "hack").symlink_to(ROOT / "hack")
    node.shell(example("docs/tasks/chart.md", "get-values"), cwd=folder)


def change_values(node: Node, text: str) -> None:
    """Adds YAML to the installation's values file, and applies it."""
    with TemporaryDirectory() as folder:
        prepare_clone(node, Path(folder))
        add_values(Path(folder, VALUES_FILE), text)
        node.shell(example("docs/tasks/chart.md", "apply-values"), cwd=Path(folder))


def ensure_installed(node: Node) -> None:
    """Installs quotaapi and waits until it works, unless it is installed already."""
    if node.attempt("helm", "status", "quotaapi", OURS).returncode:
        install(node)
        wait_until_whole(node)


def uninstall(node: Node) -> None:
    """Removes quotaapi and its data, if there is any."""
    node.run("helm", "uninstall", "quotaapi", OURS, "--wait", "--ignore-not-found")
    wait_until_removed(node)
    node.shell(example("docs/tasks/install.md", "delete-volumes"))


def wait_until_removed(node: Node) -> None:
    """Waits until no pod, certificate, permission, policy or registration of quotaapi is left."""
    kinds = "apiservices,validatingwebhookconfigurations,flowschemas,clusterrolebindings,secrets,configmaps"
    kinds += ",validatingadmissionpolicies,validatingadmissionpolicybindings"

    def remaining() -> list[str]:
        names = node.kubectl("get", OURS, kinds, "--output=name").split()
        ours = [name for name in names if "quotaapi" in name or "garden" in name]
        return [name for name in ours if name != "configmap/quotaapi-store"]  # It stays with the volumes.

    until(lambda: our_pods(node), {})
    until(remaining, [])


def wait_until_whole(node: Node) -> None:
    """Waits until every pod of the installation is up to date and ready, and the Meters are in force."""
    node.kubectl("rollout", "status", OURS, "statefulsets,deployments", TIMEOUT)
    until(lambda: _meters_not_ready(node), [])


def _meters_not_ready(node: Node) -> list[str]:
    done = node.attempt("kubectl", "wait", "meters", "--all", "--for=condition=Ready", "--timeout=0")
    return done.stderr.splitlines() if done.returncode else []


def our_pods(node: Node) -> dict[str, str]:
    """Returns the uids of the installation's pods by name, except those of Jobs."""
    pods = node.items("pods", OURS, "--selector=!job-name")
    return {pod["metadata"]["name"]: pod["metadata"]["uid"] for pod in pods}


def pod_spec(cpu: str = "10m", **fields: object) -> Object:
    """Returns the spec of a pod that runs until it is deleted."""
    container = {"name": "main", "image": BUSYBOX, "resources": {"requests": {"cpu": cpu}}}
    return {"containers": [container], "terminationGracePeriodSeconds": 1, **fields}


@dataclass(frozen=True)
class Team:
    """A metered namespace with a quota of the same name, which selects it."""

    node: Node
    name: str

    @property
    def namespace(self) -> str:
        """The argument of kubectl."""
        return f"--namespace={self.name}"

    def create(self) -> None:
        self.node.apply(_namespace(self.name, {_METERED: "true"}))
        self.node.kubectl("wait", self.namespace, "serviceaccount/default", "--for=create", TIMEOUT)

    def limit(self, metrics: dict[str, str]) -> None:
        """Sets the quota's limits, and waits until they apply."""
        selector = {"matchLabels": {"kubernetes.io/metadata.name": self.name}}
        spec = {"scope": "shared", "namespaceSelector": selector, "metrics": metrics}
        self.node.apply(self.manifest("garden.sapcloud.io/v1beta1", "Quota", self.name, spec))
        self.node.kubectl("wait", self.namespace, "squota", self.name, "--for=condition=Ready", TIMEOUT)

    def grant(self, budget: dict[str, str]) -> None:
        """Asks for more budget in the QuotaRequest `more`, and grants it."""
        spec = {
            "quotaRef": {"namespace": self.name, "name": self.name},
            "budget": {"metrics": budget},
            "reason": "The training isn't finished.",
        }
        self.node.apply(self.manifest("garden.sapcloud.io/v1beta1", "QuotaRequest", "more", spec))
        path = f"{GROUP_PATH}/namespaces/{self.name}/quotarequests/more/approval"
        self.node.run("kubectl", "replace", "--raw", path, "-f-", stdin='{"decision": "Grant"}')

    def spent(self, metric: str) -> int:
        """Returns the total of a metric on the team's bill, in nanos."""
        path = f"{GROUP_PATH}/namespaces/{self.name}/bills?from=2000-01-01"
        (bill,) = decode(self.node.kubectl("get", "--raw", path))["items"]
        return nanos_of(bill["total"]["spent"].get(metric, "0"))

    def used(self) -> Object | str:
        """Returns the quota's `status.used`, or the error while it cannot be read."""
        done = self.node.attempt("kubectl", "get", self.namespace, "squota", self.name, "-o=json")
        return done.stderr if done.returncode else decode(done.stdout)["status"]["used"]

    def charged_objects(self) -> set[str] | str:
        """Returns the names of the objects that have a claim, or the error while claims cannot be read."""
        names = "--output=jsonpath={.items[*].spec.objectRef.name}"
        done = self.node.attempt("kubectl", "get", self.namespace, "quotaclaims", names)
        return done.stderr if done.returncode else set(done.stdout.split())

    def manifest(self, api_version: str, kind: str, name: str, spec: Object) -> Object:
        metadata = {"namespace": self.name, "name": name}
        return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}

    def create_pod(self, name: str, spec: Object) -> subprocess.CompletedProcess[str]:
        """Tries once to create a pod."""
        pod = codec.encode(self.manifest("v1", "Pod", name, spec)).decode()
        path = f"/api/v1/namespaces/{self.name}/pods"
        return self.node.attempt("kubectl", "create", "--raw", path, "--filename=-", stdin=pod)

    def create_workload(self, kind: str, pods: int, cpu: str = "10m") -> None:
        """Creates a Deployment, StatefulSet or Job named `work`, which wants so many pods at once."""
        labels = {"app": "work"}
        if kind == "Job":
            template = {"spec": pod_spec(cpu, restartPolicy="Never")}
            spec = {"parallelism": pods, "completions": pods, "template": template}
        else:
            template = {"metadata": {"labels": labels}, "spec": pod_spec(cpu)}
            spec = {"replicas": pods, "selector": {"matchLabels": labels}, "template": template}
        self.node.apply(self.manifest("batch/v1" if kind == "Job" else "apps/v1", kind, "work", spec))

    def phases(self) -> list[str]:
        """Returns the phases of the team's pods, sorted."""
        return sorted(pod["status"]["phase"] for pod in self.node.items("pods", self.namespace))

    def refusals(self) -> list[str]:
        """Returns the messages with which controllers have reported that they could not create a pod."""
        events = self.node.items("events", self.namespace, "--field-selector=reason=FailedCreate")
        return [event["message"] for event in events]


def _namespace(name: str, labels: dict[str, str]) -> Object:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}
