"""`quotaapi doctor` warns before the certificate of a registered server expires."""

from base64 import b64encode
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from apis.meta.encoding.codec import encode
from quotaapi.apiserver.certificates.data_dir import write_pair
from quotaapi.cli.register.objects import ServiceLocation, serving_secret
from quotaapi.https.pki import LEAF
from quotaapi.https.service_certificate import ServiceCertificate, issue_service_certificate
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.environment import quotaapi
from tests.helpers.kubernetes.register_guide import Site
from tests.helpers.network.pki import Authority

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


@pytest.fixture(scope="module")
def bare_cluster(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    directory = tmp_path_factory.mktemp("certificate-expiry")
    with (
        running_etcd(directory / "etcd") as etcd,
        RealCluster(kube_bin, directory / "cluster", etcd.endpoint) as cluster,
    ):
        yield cluster


@pytest.fixture
def site(bare_cluster: RealCluster, tmp_path: Path) -> Iterator[Site]:
    yield Site(bare_cluster, tmp_path / "data")
    quotaapi(bare_cluster, "unregister")
    bare_cluster.kubectl("delete", "secret", "quotaapi-serving", "-n", "quotaapi", "--ignore-not-found")


def expiring_in(days: int) -> ServiceCertificate:
    issued = datetime.now(UTC) - LEAF.lifetime + timedelta(days=days)
    return issue_service_certificate(ServiceLocation(external_name="localhost").server_names, issued)


def is_warned(site: Site) -> bool:
    """Runs `doctor`, and reports whether it has a warning about the API."""
    report = site.doctor()
    findings = [line.replace(":", "").split()[:2] for line in report.stdout.splitlines()]
    levels = [finding[0] for finding in findings if finding[1:] == ["API"]]
    assert levels, report.stdout + report.stderr
    return "warning" in levels


def test_the_warning_lasts_until_the_server_is_registered_again(site: Site) -> None:
    cluster = site.cluster
    quotaapi(cluster, *site.register)
    old = expiring_in(2)
    write_pair(site.files.cert.parent, "cluster", old.cert, old.key)
    cluster.apply(serving_secret(ServiceLocation(), old))
    patch = encode({"spec": {"caBundle": b64encode(old.ca_bundle).decode()}}).decode()
    cluster.kubectl("patch", "apiservice", "v1beta1.garden.sapcloud.io", "--type=merge", "-p", patch)
    assert is_warned(site)  # The server isn't running, so only its CA can tell.

    with site.serving():
        site.wait_until_working()
        report = site.doctor()
        assert report.returncode == 0
        assert mentions(report.stdout, "certificate", "quotaapi register")

        # Without --data-dir, the APIService gets a new CA, but the server keeps its certificate.
        quotaapi(cluster, "register", "--external-name=localhost", f"--port={site.port}")
        assert is_warned(site)

        quotaapi(cluster, *site.register)
        cluster.wait(lambda: site.certificate() == site.files.cert.read_text())
        assert not is_warned(site)

    assert not is_warned(site)


def test_the_operators_certificate_is_read_from_its_secret(site: Site, tmp_path: Path) -> None:
    lasting = expiring_in(300)
    bundle = tmp_path / "ca.crt"
    bundle.write_bytes(lasting.ca_bundle)
    quotaapi(site.cluster, "register", f"--ca-file={bundle}")
    assert not is_warned(site)
    pair = Authority(tmp_path, "own").server("own")  # It lasts for one day.

    site.cluster.apply(
        serving_secret(ServiceLocation(), ServiceCertificate(pair.cert.read_bytes(), pair.key.read_bytes()))
    )

    assert is_warned(site)
