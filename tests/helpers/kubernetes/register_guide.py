"""Registers and runs a server with the commands in docs/tasks/register.md."""

import ssl
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO
from uuid import uuid4

from quotaapi.apiserver.certificates.data_dir import RegistrationFiles
from tests.helpers.documented import example
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.network.ports import reserved_port
from tests.helpers.server.process import GROUP_PATH, ROOT
from tests.helpers.server.python_process import python

GUIDE = "docs/tasks/register.md"


class Site:
    """A server on a free port, with the data directory `data`. `register` has the arguments that register it."""

    def __init__(self, cluster: RealCluster, data: Path) -> None:
        self.cluster = cluster
        self.port = reserved_port(cluster)
        self.files = RegistrationFiles.of(data)
        local = {"$HOST": "localhost", "::": "127.0.0.1", "8443": str(self.port), "cluster.data": str(data)}
        lines = example(GUIDE, "two-commands").splitlines()
        self.register, self._serve = ([local.get(word, word) for word in line.split()[1:]] for line in lines)

    @contextmanager
    def serving(self, *flags: str, log: IO[bytes] | None = None) -> Iterator[None]:
        """Runs the server meanwhile, with these further flags. It doesn't wait until the server is ready."""
        with python.running("-m", "quotaapi", *self._serve, *flags, stderr=log.fileno() if log else 2):
            yield

    def read_as_new_user(self) -> subprocess.CompletedProcess[bytes]:
        """Sends a request for which the server has no cached decision."""
        return self.cluster.kubectl("get", "--raw", f"{GROUP_PATH}/cloudprofiles", f"--as={uuid4()}", check=False)

    def wait_until_working(self) -> None:
        self.cluster.wait(lambda: self.read_as_new_user().returncode == 0, seconds=60)

    def certificate(self) -> str:
        return ssl.get_server_certificate(("127.0.0.1", self.port))

    def doctor(self) -> subprocess.CompletedProcess[str]:
        return python.run("-m", "quotaapi", "doctor", f"--kubeconfig={self.cluster.admin}")


def apply_examples(cluster: RealCluster) -> str:
    """Applies the examples, and returns the output and the errors. The last command is meant to fail."""
    cluster.kubectl("delete", "secret", "trial-account", "-n", "garden-trial", "--ignore-not-found")
    return cluster.shell(f"cd {ROOT}; exec 2>&1; set +e\n{example(GUIDE, 'examples')}test $? = 1")


def errors_in(output: str) -> list[str]:
    """Returns the errors, apart from those about the namespaces that an earlier test has left."""
    errors = [line for line in output.splitlines() if line.lower().startswith("error")]
    return [line for line in errors if not ("AlreadyExists" in line and "namespaces.yaml" in line)]
