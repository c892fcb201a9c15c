"""A server that is registered without Helm either works, whichever way kube-apiserver routes, or `doctor` says why."""

import os
import subprocess
from base64 import urlsafe_b64decode
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from uuid import uuid4

import pytest
import yaml

from apis.meta.encoding import codec
from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster, is_namespace_gone
from tests.helpers.kubernetes.environment import quotaapi, wait_until_served
from tests.helpers.kubernetes.register_guide import apply_examples
from tests.helpers.network.egress_proxy import EgressProxy
from tests.helpers.network.ports import reserved_port
from tests.helpers.server.process import GROUP_PATH
from tests.helpers.server.python_process import python

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

GUIDE = "docs/tasks/register.md"
MONITORING = "docs/tasks/monitoring.md"
ROUTING = "--enable-aggregator-routing"
ADDRESS = "198.51.100.1"
OTHER_ADDRESS = "198.51.100.2"
IPV6_ADDRESS = "2001:db8::1"
NAME = "quota.example.com"


class MirroringCluster(RealCluster):
    controllers: Sequence[str] = (*RealCluster.controllers, "endpointslice-mirroring")


@dataclass(frozen=True)
class Site:
    cluster: RealCluster
    proxy: EgressProxy
    directory: Path
    port: int

    def commands(self, host: str) -> list[list[str]]:
        """Returns the guide's commands to register and to start the server."""
        data = str(self.directory / "data")
        local = {"$HOST": host, "::": "127.0.0.1", "8443": str(self.port), "cluster.data": data}
        lines = example(GUIDE, "two-commands").splitlines()
        return [[local.get(word, word) for word in line.split()] for line in lines]

    def move_to(self, host: str) -> str:
        """Makes the server reachable only at `host`, registers it there, and returns the command's output."""
        self.proxy.target = f"[{host}]:{self.port}" if ":" in host else f"{host}:{self.port}"
        self.proxy.cut()
        register, _ = self.commands(host)
        return quotaapi(self.cluster, *register[1:])

    @contextmanager
    def serving(self) -> Iterator[None]:
        _, serve = self.commands("")
        with (self.directory / "server.log").open("w") as log, python.running("-m", *serve, stderr=log.fileno()):
            yield

    def log(self) -> str:
        return (self.directory / "server.log").read_text()

    def works(self) -> bool:
        return self.cluster.kubectl("get", "--raw", f"{GROUP_PATH}/quotas", check=False).returncode == 0

    def doctor(self) -> subprocess.CompletedProcess[str]:
        return python.run("-m", "quotaapi", "doctor", f"--kubeconfig={self.cluster.admin}")

    def has_only_endpoint(self, address: str) -> bool:
        slices = self.cluster.get("endpointslices", "-n", "quotaapi")["items"]
        return [endpoint["addresses"] for found in slices for endpoint in found["endpoints"]] == [[address]]

    def routing_objects(self) -> list[str]:
        """Returns the kinds of the objects that lead to the server."""
        found = self.cluster.get("services,endpoints,endpointslices", "-n", "quotaapi")["items"]
        return [obj["kind"] for obj in found]


@contextmanager
def a_site(kube_bin: Path, directory: Path, flags: Sequence[str] = ()) -> Iterator[Site]:
    with closing(EgressProxy()) as proxy, running_etcd(directory / "etcd") as etcd:
        flags = [*flags, proxy.api_server_flag(directory)]
        with MirroringCluster(kube_bin, directory / "cluster", etcd.endpoint, flags) as cluster:
            port = reserved_port(cluster)
            proxy.backends = [port]
            yield Site(cluster, proxy, directory, port)


@pytest.fixture(scope="module")
def routing_site(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with a_site(kube_bin, tmp_path_factory.mktemp("routing"), [ROUTING]) as started:
        yield started


@pytest.fixture
def site(routing_site: Site) -> Iterator[Site]:
    """A cluster that routes to endpoints. Afterwards, unregistering must leave nothing that leads to the server."""
    yield routing_site
    quotaapi(routing_site.cluster, *example(GUIDE, "unregister").split()[1:])
    routing_site.cluster.wait(lambda: not routing_site.routing_objects())


def test_the_guide_works_with_an_ip_address_if_kube_apiserver_routes_to_endpoints(site: Site) -> None:
    cluster = site.cluster
    namespace = f"short-lived-{uuid4().hex[:8]}"
    site.move_to(ADDRESS)
    with site.serving():
        wait_until_served(cluster)
        cluster.shell(example(GUIDE, "check"))
        applied = apply_examples(cluster)
        assert "garden.sapcloud.io/longer-life created" in applied

        assert "Service quotaapi/quotaapi unchanged" in site.move_to(ADDRESS)
        cluster.wait(site.works)

        cluster.kubectl("create", "namespace", namespace)
        cluster.kubectl("delete", "namespace", namespace, "--wait=false")
        cluster.wait(lambda: is_namespace_gone(cluster, namespace))


def test_the_guides_token_lasts_and_can_read_only_the_metrics(site: Site, tmp_path: Path) -> None:
    site.move_to(ADDRESS)
    site.cluster.shell('cd "$FOLDER"\n' + example(MONITORING, "registered-token"), FOLDER=str(tmp_path))
    job, _ = yaml.safe_load(example(MONITORING, "registered-jobs"))["scrape_configs"]
    token = (tmp_path / job["authorization"]["credentials_file"]).read_text().strip()
    claims = codec.decode_leniently(urlsafe_b64decode(token.split(".")[1] + "=="))
    assert "exp" not in claims, "managed clusters shorten a token that expires"
    server = (f"--server={job['scheme']}://127.0.0.1:{site.port}", "--insecure-skip-tls-verify", f"--token={token}")
    get = partial(site.cluster.kubectl, *server, "get", "--raw", config=Path(os.devnull), check=False)

    with site.serving():
        site.cluster.wait(site.works)

        assert b"quotaapi_" in get("/metrics").stdout
        assert b"Forbidden" in get(f"{GROUP_PATH}/quotas").stderr


def test_only_the_last_valid_target_is_used(site: Site) -> None:
    cluster = site.cluster
    site.move_to(ADDRESS)
    with site.serving():
        for host in (IPV6_ADDRESS, OTHER_ADDRESS):
            site.move_to(host)
            cluster.wait(site.works)
            cluster.wait(partial(site.has_only_endpoint, host))

        register, _ = site.commands("127.0.0.1")
        refused = python.run("-m", *register, f"--kubeconfig={cluster.admin}")
        assert refused.returncode == 1
        assert mentions(refused.stderr, "127.0.0.1", "loopback")
        assert site.has_only_endpoint(OTHER_ADDRESS)
        cluster.wait(site.works)

        site.move_to(NAME)
        cluster.wait(lambda: site.routing_objects() == ["Service"])
        assert cluster.get("service", "quotaapi", "-n", "quotaapi")["spec"]["externalName"] == NAME


@pytest.mark.parametrize("host", [NAME, "127.0.0.1"])
def test_doctor_asks_for_an_ip_address_that_can_be_an_endpoint(site: Site, host: str) -> None:
    site.move_to(host)
    with site.serving():
        site.cluster.wait(lambda: "ExternalName" in site.doctor().stdout)
        report = site.doctor()

        assert report.returncode == 1
        assert mentions(report.stdout, ROUTING, "quotaapi register", "IP address", "loopback")
        assert not mentions(report.stdout, "firewall")

        site.move_to(ADDRESS)
        site.cluster.wait(site.works)


def test_without_routing_an_ipv4_address_needs_no_kube_proxy(kube_bin: Path, tmp_path: Path) -> None:
    with a_site(kube_bin, tmp_path) as site:
        site.move_to(ADDRESS)
        with site.serving():
            site.cluster.wait(site.works)
            assert site.routing_objects() == ["Service"]

            # An IPv6 address always needs Endpoints, because it isn't a valid externalName.
            site.move_to(IPV6_ADDRESS)
            site.cluster.wait(lambda: mentions(site.doctor().stdout, "kube-proxy", "DNS name"))

            site.move_to(OTHER_ADDRESS)
            site.cluster.wait(lambda: site.routing_objects() == ["Service"])
            site.cluster.wait(site.works)


@pytest.mark.parametrize(
    ("omitted", "flag"),
    [
        ("--requestheader-", "--requestheader-client-ca-file"),
        ("--requestheader-group", "--requestheader-group-headers"),
    ],
)
def test_the_log_and_doctor_name_a_missing_flag(kube_bin, tmp_path, monkeypatch, omitted, flag) -> None:
    monkeypatch.setattr(MirroringCluster, "omitted_flags", (omitted,))
    with a_site(kube_bin, tmp_path) as site:
        site.move_to(ADDRESS)
        with site.serving():
            site.cluster.wait(lambda: flag in site.log())
            report = site.doctor()

    assert report.returncode == 1
    assert mentions(report.stdout, flag)
    assert not mentions(report.stdout, "firewall")


def test_doctor_suspects_the_front_proxys_certificate_if_the_server_refuses_kube_apiserver(
    kube_bin, tmp_path, monkeypatch
) -> None:
    monkeypatch.setattr(MirroringCluster, "omitted_flags", ("--proxy-client-",))
    with a_site(kube_bin, tmp_path) as site:
        site.move_to(ADDRESS)
        with site.serving():
            site.cluster.wait(lambda: mentions(site.doctor().stdout, "--proxy-client-cert-file"))
