"""`register --data-dir` only registers a server that will be able to reach kube-apiserver."""

from collections.abc import Iterator, Sequence
from contextlib import closing
from itertools import repeat
from pathlib import Path

import pytest

from apis.group import GROUP
from quotaapi.cli.register import command, server_files
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.gateway import Gateway, behind_proxy
from tests.helpers.kubernetes.register_guide import Site

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

API_SERVICE = f"apiservice/v1beta1.{GROUP}"


class OnlyTokens(RealCluster):
    # Other controllers would end kube-controller-manager if they started without the permission for discovery.
    controllers: Sequence[str] = ("serviceaccount-token",)


@pytest.fixture(scope="module")
def cluster(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    directory = tmp_path_factory.mktemp("gateways")
    with (
        running_etcd(directory / "etcd") as etcd,
        OnlyTokens(kube_bin, directory / "cluster", etcd.endpoint) as started,
    ):
        yield started


@pytest.fixture
def site(cluster: RealCluster, tmp_path: Path) -> Iterator[Site]:
    """A server that isn't registered yet."""
    yield Site(cluster, tmp_path / "data")
    cluster.kubectl("delete", API_SERVICE, "--ignore-not-found")
    cluster.kubectl("delete", "configmap/quotaapi-store", "-n", "quotaapi", "--ignore-not-found")


@pytest.fixture
def gateway(cluster: RealCluster, tmp_path: Path) -> Iterator[Gateway]:
    with closing(Gateway(cluster, tmp_path)) as started:
        yield started


def register(site: Site, kubeconfig: Path, *flags: str) -> int:
    return command.run("register", [*site.register[1:], f"--kubeconfig={kubeconfig}", *flags])


def register_without_retries(site: Site, kubeconfig: Path, *flags: str) -> int:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(server_files, "_ACCESS_SECONDS", 0)
        return register(site, kubeconfig, *flags)


def is_token_accepted(site: Site) -> bool:
    read = ("get", "--raw=/api/v1/namespaces/default")
    return site.cluster.kubectl(*read, config=site.files.kubeconfig, check=False).returncode == 0


# With 200, the gateway answers with its page for signing in.
@pytest.mark.parametrize("status", [401, 403, 200])
def test_a_first_registration_fails_early_if_a_gateway_refuses_the_token(site, gateway, capsys, status) -> None:
    gateway.statuses = repeat(status)

    code = register_without_retries(site, gateway.config)

    assert code == 1
    assert site.cluster.kubectl("get", API_SERVICE, "--ignore-not-found").stdout == b""
    assert not any(path.exists() for path in site.files)
    error = capsys.readouterr().err
    assert mentions(error, "gateway", "--context", "Helm")
    assert not mentions(error, "APIService remains")


def test_a_renewal_through_such_a_gateway_fails_and_the_server_keeps_working(site, gateway) -> None:
    def registration() -> list[object]:
        names = (API_SERVICE, "service/quotaapi", "secret/quotaapi-serving", "clusterrolebinding/quotaapi")
        objects = site.cluster.get(*names, "-n", "quotaapi")["items"]
        contents = [obj.get(field) for obj in objects for field in ("spec", "data", "subjects")]
        return [*contents, *map(Path.read_text, site.files)]

    gateway.statuses = repeat(401)
    assert register(site, site.cluster.admin) == 0
    with site.serving():
        site.wait_until_working()
        before = registration()

        for namespace in ("quotaapi", "other"):
            code = register_without_retries(site, gateway.config, f"--namespace={namespace}")

            assert (code, registration()) == (1, before)
            assert site.read_as_new_user().stderr == b""


@pytest.mark.parametrize("first_statuses", [(), (401, 403, 502)], ids=["at once", "after a few seconds"])
def test_a_gateway_may_pass_tokens_on(site, gateway, monkeypatch, first_statuses) -> None:
    # The real timeout has to outlast a few seconds of errors. This test uses a longer one, in case the machine stalls.
    assert server_files._ACCESS_SECONDS >= 10
    monkeypatch.setattr(server_files, "_ACCESS_SECONDS", 150)
    gateway.statuses = iter(first_statuses)

    assert register(site, gateway.config) == 0

    site.cluster.wait(lambda: is_token_accepted(site))


def test_the_server_needs_no_permission_for_discovery(site, request) -> None:
    binding = "clusterrolebinding/system:discovery"
    saved = site.cluster.get(binding) | {"metadata": {"name": "system:discovery"}}
    request.addfinalizer(lambda: site.cluster.apply(saved))
    site.cluster.kubectl("delete", binding)

    assert register(site, site.cluster.admin) == 0


def test_the_server_uses_the_proxy_of_the_kubeconfig(site, tmp_path) -> None:
    with behind_proxy(site.cluster, tmp_path) as kubeconfig:
        assert register(site, kubeconfig) == 0

        with site.serving():
            site.wait_until_working()
