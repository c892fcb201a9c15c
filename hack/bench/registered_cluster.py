"""A kube-apiserver in front of a site's server. A stand-alone server would let everyone see everything."""

import json  # noqa: TID251 -- a comparison must not depend on this checkout's codec
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from hack.bench import etcd_keys, servers, workloads
from hack.bench.cluster import Cluster, wait
from hack.bench.servers import Etcd, Server
from hack.bench.workloads import API_VERSION, Object
from tests.helpers.network.ports import reserved_port

RBAC = "rbac.authorization.k8s.io/v1"


class Person(NamedTuple):
    """A user, and the namespace in which they work. The administrator has none."""

    name: str
    home: str = ""


ADMINISTRATOR = Person("administrator")


class RegisteredCluster(Cluster):
    """A cluster in which a checkout is registered. `serving` runs its server on the etcd `store`."""

    def __init__(self, checkout: Path, namespaces: Sequence[Object], store: Etcd, running: ExitStack) -> None:
        super().__init__(running)
        self._program = str(checkout / ".venv/bin/quotaapi")
        self._store = store
        self._port = reserved_port()
        self._register(self._program, self._port, store.directory)
        self._store_namespaces(namespaces)
        self.bind(ADMINISTRATOR, "cluster-admin")

    @contextmanager
    def serving(self, name: str, flags: Sequence[str], environment: Mapping[str, str]) -> Iterator[Server]:
        """Runs the server, and yields it once kube-apiserver forwards requests to it."""
        store = self._store
        url = f"https://127.0.0.1:{self._port}"
        command = [*self._serve_command(self._program, self._port, store), *flags]
        with servers.process(command, store.directory / "server.log", f"{url}/readyz", environment) as pid:
            wait("the group is served", lambda: servers.is_healthy(f"{self.api.url}/apis/{API_VERSION}"))
            yield Server(name, pid, url, store.directory, store, ())

    def bind(self, person: Person, role: str, namespace: str = "") -> None:
        """Gives a user a ClusterRole in one namespace, or by default in all."""
        binding = workloads.manifest(
            "RoleBinding" if namespace else "ClusterRoleBinding",
            f"bench:{role}",
            api_version=RBAC,
            roleRef={"kind": "ClusterRole", "name": role},
            subjects=[{"kind": "User", "name": person.name}],
        )
        collection = f"namespaces/{namespace}/rolebindings" if namespace else "clusterrolebindings"
        self.request("POST", f"/apis/{RBAC}/{collection}", binding)

    def _store_namespaces(self, manifests: Sequence[Object]) -> None:
        """Writes directly to etcd, because the API would replace the namespaces' uids and creation times."""
        pairs = (
            (f"namespaces/{manifest['metadata']['name']}", json.dumps(manifest).encode()) for manifest in manifests
        )
        etcd_keys.put_all(self.api.etcd, pairs)
