"""Runs the web UI, a fake kube-apiserver with the shipped roles, and a real quota server behind it."""

import os
import signal
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import Any

import aiohttp
import requests
from aiohttp import web

from apis.group import GROUP
from apis.meta.clock import utc_now
from apis.meta.encoding import codec
from quotaapi.cli.kubectl_quota import main as kubectl_quota
from quotaapi.cli.register.roles import roles
from tests.helpers.clients.api import have
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.fakes.front_proxy import Proxy
from tests.helpers.fakes.host_cluster import Cluster, Object
from tests.helpers.network.pki import Authority
from tests.helpers.network.ports import bound
from tests.helpers.server.aggregated import Authorities, BehindCluster, kubeconfig
from tests.helpers.server.process import GROUP_PATH, STOP_SECONDS
from tests.helpers.server.python_process import python

ADMIN = "sam@example.com"
OPERATOR = "olga@example.com"
RULES = {role["metadata"]["name"]: role["rules"] for role in roles("quotaapi", "quotaapi") if "rules" in role}


def fetch(method: str, url: str, token: str = "", **options: Any) -> requests.Response:
    with requests.Session() as session:
        session.trust_env = False
        if token:
            session.headers["Authorization"] = f"Bearer {token}"
        return session.request(method, url, timeout=60, allow_redirects=False, **options)


@contextmanager
def running_ui(*arguments: str, program: Sequence[str] = ("-m", "quotaapi")) -> Iterator[str]:
    """Runs `quotaapi ui`, and yields the address that it prints."""
    reading, writing = os.pipe()
    with open(reading) as lines:
        process = python.start([*program, "ui", *arguments], stdout=writing, stderr=2)
        os.close(writing)
        try:
            assert lines.readline().startswith("The web UI for")
            yield lines.readline().strip()
            process.send_signal(signal.SIGTERM)
            assert process.wait(STOP_SECONDS) == 0
        finally:
            process.kill()
            process.wait(STOP_SECONDS)


def _allowed(spec: Object) -> bool:
    """The administrator may do everything, and the operator may do everything in the API group.

    The users `view@NAMESPACE`, `edit@NAMESPACE` and `operator@NAMESPACE` have that role in that namespace.
    """
    asked = spec.get("resourceAttributes")
    if spec["user"] == ADMIN or asked is None:
        return True
    if spec["user"] == OPERATOR:
        return asked["resource"] != "namespaces" and (asked["resource"], asked["verb"]) != ("secrets", "list")
    role, _, namespace = spec["user"].partition("@")
    if role == "approver":  # an operator in one namespace, and an approver in all
        return bool(asked.get("namespace") == namespace or asked["resource"] == "quotarequests")
    if role == "operator" and asked.get("namespace") == namespace:
        return bool(asked.get("group") == GROUP)
    held = ["cloudprofile-reader", *(["view", role] if asked.get("namespace") == namespace else [])]
    resource = "/".join(filter(None, (asked["resource"], asked.get("subresource"))))
    rules = (rule for name in held for rule in RULES[f"quotaapi:{name}"])
    return any(resource in rule["resources"] and asked["verb"] in rule["verbs"] for rule in rules)


class AggregatingCluster(Cluster):
    """Also answers SelfSubject reviews, and forwards the API group. A token is its user's name."""

    server: BehindCluster
    forwarded: list[str] | None = None
    """If a test sets this to a list, it gets the path and query of each request to the API group."""
    _session: aiohttp.ClientSession | None = None

    def __init__(self, authority: Authority) -> None:
        super().__init__(authority)
        self.limit_ranges: dict[str, list[Object]] = {}
        """The LimitRanges of each namespace. Everyone may list them."""

    async def _answer(self, request: web.BaseRequest) -> web.StreamResponse:
        if request.path.startswith(GROUP_PATH):
            if self.forwarded is not None:
                self.forwarded.append(request.path_qs)
            if self._session is None:
                connector = aiohttp.TCPConnector(ssl=self.server.tls(), limit=0)
                self._session = aiohttp.ClientSession(connector=connector, auto_decompress=False)
            return await Proxy(self._session, [self.server.url]).handle(request)
        user = request.headers.get("Authorization", "").removeprefix("Bearer ")
        if user in self.tokens and request.path.startswith("/api/v1/"):
            return await self._core_list(request, user)
        if "/selfsubject" not in request.path:
            return await super()._answer(request)
        if user not in self.tokens:
            return web.json_response({"message": "Unauthorized"}, status=401)
        allowed = self.may((await request.json()).get("spec", {}) | {"user": user})
        return web.json_response({"status": {"allowed": allowed, "userInfo": self.tokens[user]}})

    async def _core_list(self, request: web.BaseRequest, user: str) -> web.StreamResponse:
        """Lists namespaces, or the secrets or LimitRanges of one, if the visitor may."""
        *place, resource = request.path.removeprefix("/api/v1/").split("/")
        if resource == "limitranges":
            return web.json_response({"metadata": {}, "items": self.limit_ranges.get(place[-1], [])})
        if resource == "resourcequotas":
            return web.json_response({"metadata": {}, "items": []})
        asked = {"verb": "list", "resource": resource, "namespace": place[-1] if place else ""}
        if not self.may({"user": user, "resourceAttributes": asked}):
            return web.json_response({"message": "forbidden"}, status=403)
        if resource == "namespaces":
            return await super()._answer(request)
        assert "as=PartialObjectMetadataList" in request.headers["Accept"]
        names = [name for namespace, name in self.secrets if namespace == asked["namespace"]]
        items = [{"metadata": {"name": name}} for name in names]
        return web.json_response({"metadata": {"resourceVersion": "1"}, "items": items})

    async def _stop(self) -> None:
        await super()._stop()
        if self._session is not None:
            await self._session.close()


@dataclass(frozen=True, slots=True)
class Installation:
    """A running web UI and its cluster. The web UI at `url` expects to be behind a proxy."""

    url: str
    cluster: AggregatingCluster

    def user(self, name: str) -> str:
        """Returns the token."""
        self.cluster.tokens[name] = {"username": name, "groups": ["system:authenticated"]}
        return name

    def api(self, method: str, path: str, body: object = None) -> requests.Response:
        """Calls the API as the administrator. PATCH sends a merge patch."""
        server = self.cluster.server
        headers = {"Content-Type": "application/merge-patch+json"} if method == "PATCH" else {}
        url = f"{server.url}{GROUP_PATH}/{path}"
        ca = str(server.authorities.serving.path)
        return fetch(method, url, ADMIN, json=body, headers=headers, verify=ca)

    def plugin(self, token: str, *arguments: str, home: str = "default", now: datetime | None = None) -> int:
        """Runs `kubectl quota` in this process, with `home` as its context's namespace. Returns its exit code."""
        authority = self.cluster.server.authorities.kube.path
        server = (f"--server={self.cluster.url}", f"--certificate-authority={authority}")
        config = {
            "clusters": [{"name": "site", "cluster": {"server": self.cluster.url}}],
            "contexts": [{"name": "site", "context": {"cluster": "site", "namespace": home}}],
            "current-context": "site",
        }
        with NamedTemporaryFile(buffering=0) as file:
            file.write(codec.encode(config))
            flags = (f"--kubeconfig={file.name}", f"--token={token}", *server)
            return kubectl_quota([*arguments, *flags], lambda: now or utc_now())

    def have(self, *objects: Object) -> None:
        """Create objects, with their namespaces and secrets."""
        for obj in objects:
            namespace = obj["metadata"].get("namespace")
            if namespace and namespace not in self.cluster.namespaces:
                self.cluster.add_namespace(namespace)
            if secret := obj.get("secretRef"):
                self.cluster.secrets.add((secret.get("namespace", namespace), secret["name"]))
        have(self.api, *objects)


@contextmanager
def installed(
    directory: Path, *, program: Sequence[str] = ("-m", "quotaapi"), **server_options: Any
) -> Iterator[Installation]:
    """Runs a server and the web UI. To control the clock of both, pass the `program` of a SetClock."""
    authorities = Authorities(directory)
    cluster = AggregatingCluster(authorities.kube)
    cluster.may = _allowed
    cluster.exempt = {ADMIN, OPERATOR}
    with running_etcd(directory / "etcd") as etcd, cluster, bound() as reserved:
        cluster.set_config(**authorities.config())
        cluster.server = BehindCluster(
            directory / "data",
            authorities=authorities,
            kubeconfig=kubeconfig(directory, cluster, authorities.kube),
            etcd_servers=etcd.endpoint,
            program=program,
            **server_options,
        )
        address = f"127.0.0.1:{reserved.getsockname()[1]}"
        arguments = (
            *(f"--listen={address}", f"--origin=http://{address}", "--trusted-proxy=127.0.0.1"),
            *(f"--server={cluster.url}", f"--certificate-authority={authorities.kube.path}"),
        )
        with cluster.server, running_ui(*arguments, program=program) as url:
            installation = Installation(url, cluster)
            installation.user(ADMIN)
            yield installation
