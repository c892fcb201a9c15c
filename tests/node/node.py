"""A Kubernetes cluster of one node whose pods really run. node.sh explains how it is kept apart from the host."""

import os
import shlex
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryFile

from apis.meta.encoding import codec
from tests.helpers.clients.api import Object
from tests.helpers.network.company_proxy import PROXY_VARIABLES
from tests.helpers.server.process import ROOT

WAIT_SECONDS = 300
"""The bound of every wait. Most take seconds."""

TIMEOUT = f"--timeout={WAIT_SECONDS}s"
BUSYBOX = "busybox:test"
"""An image with `sh`, `sleep` and `true`. By default it waits for SIGTERM."""

_VOLUMES = 60
"""Each is used only once."""


class Node:
    """Runs commands on a node as the cluster's administrator. Only they can reach its network."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def command(self, *arguments: str) -> list[str]:
        """Returns the command line that runs `arguments` on the node."""
        return [str(self.folder / "run"), *arguments]

    def attempt(self, *arguments: str, stdin: str = "", cwd: Path = ROOT) -> subprocess.CompletedProcess[str]:
        """Runs a command that may fail."""
        return subprocess.run(
            self.command(*arguments),
            input=stdin,
            cwd=cwd,
            capture_output=True,
            text=True,
            timeout=2 * WAIT_SECONDS,
            check=False,
        )

    def run(self, *arguments: str, stdin: str = "", cwd: Path = ROOT) -> str:
        """Runs a command that must succeed, and returns its output."""
        done = self.attempt(*arguments, stdin=stdin, cwd=cwd)
        assert done.returncode == 0, f"{' '.join(arguments)}\n{done.stdout}{done.stderr}"
        return done.stdout

    def shell(self, script: str, *, cwd: Path = ROOT) -> str:
        """Runs commands that must all succeed, such as an example from a guide."""
        command = f'quotaapi() {{ {shlex.quote(sys.executable)} -m quotaapi "$@"; }}'
        return self.run("bash", "-euo", "pipefail", "-c", f"{command}\n{script}", cwd=cwd)

    def kubectl(self, *arguments: str) -> str:
        return self.run("kubectl", *arguments)

    def apply(self, *objects: Object) -> None:
        listed = {"apiVersion": "v1", "kind": "List", "items": objects}
        self.run("kubectl", "apply", "--filename=-", stdin=codec.encode(listed).decode())

    def delete(self, *objects: Object) -> None:
        listed = {"apiVersion": "v1", "kind": "List", "items": objects}
        self.run("kubectl", "delete", "--filename=-", TIMEOUT, stdin=codec.encode(listed).decode())

    def get(self, *arguments: str) -> Object:
        return decode(self.kubectl("get", *arguments, "--output=json"))

    def items(self, *arguments: str) -> list[Object]:
        return list(self.get(*arguments)["items"])

    @contextmanager
    def watching(self, *arguments: str) -> Iterator[list[list[str]]]:
        """Runs `kubectl get --watch` during the block. Afterwards, the list holds the words of each printed line."""
        # nsenter passes no signal on, so the watch ends with the shell's standard input.
        command = self.command("sh", "-c", 'kubectl get --watch "$@" & read -r _; kill $!', "sh", *arguments)
        rows: list[list[str]] = []
        with TemporaryFile("w+") as output:
            with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output):
                yield rows
            output.seek(0)
            rows.extend(line.split() for line in output)
        assert rows, "the watch has shown nothing"

    def report(self) -> str:
        """Returns what helps to understand a failure."""
        script = """
            kubectl get pods --all-namespaces | grep -v '^team-.*Pending'
            kubectl get meters
            kubectl events --all-namespaces --types=Warning | grep -v Unhealthy | tail -n 20
            kubectl logs -n quotaapi -l app.kubernetes.io/name --prefix --tail=15 --ignore-errors
        """
        done = self.attempt("bash", "-c", script)
        return done.stdout + done.stderr


def decode(output: str) -> Object:
    """Returns the object that a command has printed as JSON."""
    found: Object = codec.decode_leniently(output.encode())
    return found


def until(read: Callable[[], object], expected: object = True) -> None:
    """Polls `read` until it returns `expected`. Once a second, since each call starts a kubectl."""
    deadline = time.monotonic() + WAIT_SECONDS
    while (found := read()) != expected:
        assert time.monotonic() < deadline, f"still {found!r}, not {expected!r}"
        time.sleep(1)


@contextmanager
def running_node(folder: Path) -> Iterator[Node]:
    """Builds the image and boots a node in an empty folder. The node ends with this process at the latest."""
    with subprocess.Popen(
        [Path(__file__).with_name("node.sh"), folder],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env=os.environ | PROXY_VARIABLES,
    ) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "ready\n", f"the node did not start; see {folder}/log"
        yield Node(folder)


def add_volumes(node: Node) -> None:
    """Creates a default StorageClass and its volumes. They are `local`, because hostPath ignores fsGroup."""
    paths = [f"/var/lib/volumes/{number}" for number in range(_VOLUMES)]
    node.run("mkdir", "--parents", *paths)
    default = {"storageclass.kubernetes.io/is-default-class": "true"}
    storage_class = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "local", "annotations": default},
        "provisioner": "kubernetes.io/no-provisioner",
        # This lets a claim ask for more. No volume has to grow, because their capacity is already larger.
        "allowVolumeExpansion": True,
    }
    any_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
    volumes = (
        {
            "apiVersion": "v1",
            "kind": "PersistentVolume",
            "metadata": {"name": f"local-{number}"},
            "spec": {
                "storageClassName": "local",
                "capacity": {"storage": "1Ti"},
                "accessModes": ["ReadWriteOnce"],
                "local": {"path": path},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [any_node]}},
            },
        }
        for number, path in enumerate(paths)
    )
    node.apply(storage_class, *volumes)
