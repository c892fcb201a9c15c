"""The documented commands put a server behind kube-apiserver, and keep it there."""

import shlex
import stat
import subprocess
import sys
from base64 import urlsafe_b64decode
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

import pytest
import yaml

from apis.garden.v1beta1.metering.meter import METERED_LABEL
from apis.meta.encoding.codec import decode_json
from quotaapi.apiserver.certificates.authorities import first_expiry
from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster, try_create
from tests.helpers.kubernetes.environment import quotaapi, wait_until_served
from tests.helpers.kubernetes.people import refusal, user_with_role
from tests.helpers.kubernetes.register_guide import GUIDE, Site, apply_examples, errors_in
from tests.helpers.kubernetes.sessions import follow
from tests.helpers.network.ports import reserved_port
from tests.helpers.objects.builders import a_binding, a_core, a_pod, a_quota
from tests.helpers.server.process import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

TUTORIAL = "docs/tasks/start.md"
EXAMPLES = ROOT / "hack/examples"


@pytest.fixture(scope="module")
def site(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    directory = tmp_path_factory.mktemp("without-helm")
    with (
        running_etcd(directory / "etcd") as etcd,
        RealCluster(kube_bin, directory / "cluster", etcd.endpoint) as cluster,
    ):
        site = Site(cluster, directory / "data")
        quotaapi(cluster, *site.register)
        with site.serving():
            wait_until_served(cluster)
            yield site


@pytest.fixture
def _without_examples_afterwards(site: Site) -> Iterator[None]:
    """Removes the examples, and the server's permission to check their Secret."""
    yield
    cluster = site.cluster
    without_secret = a_binding(namespace="garden-blue")
    cluster.kubectl("delete", "rolebinding", "quotaapi", "-n", "garden-trial", "--ignore-not-found")
    cluster.wait(lambda: b"not checked" in try_create(cluster, without_secret, "--dry-run=server").stderr)
    cluster.kubectl("delete", "--ignore-not-found", f"-f={EXAMPLES}")


def test_the_tutorial_can_follow_the_guide_and_cleans_up_after_both(site: Site) -> None:
    cluster = site.cluster
    cluster.shell(example(GUIDE, "check"))
    applied = apply_examples(cluster)
    assert "garden.sapcloud.io/longer-life created" in applied

    for session in ("first-session", "limit-range", "plugin-session", "clean-up"):
        follow(cluster, example(TUTORIAL, session), cluster.admin)

    kinds = "shoots,shootlimitranges,cloudaccounts,quotarequests,squota,cloudprofiles"
    remaining = cluster.get(kinds, "-A")["items"]
    assert [obj["metadata"] for obj in remaining if obj["metadata"].get("namespace") != "shop"] == []


@pytest.mark.usefixtures("_without_examples_afterwards")
def test_the_examples_apply_and_a_member_has_a_second_shoot_refused(site: Site) -> None:
    cluster = site.cluster
    applied = apply_examples(cluster)

    (error,) = errors_in(applied)
    assert mentions(error, "exceeded quota: trial-project")
    assert mentions(applied, "garden-trial/trial-account", "not checked")

    cluster.kubectl("delete", f"-f={EXAMPLES}/5-shoot.yaml")
    create = partial(cluster.kubectl, "create", config=user_with_role(cluster, "garden-blue", "edit", "alice"))
    assert create(f"-f={EXAMPLES}/5-shoot.yaml").stderr == b""
    assert "exceeded quota: trial-project" in refusal(create(f"-f={EXAMPLES}/6-shoot-too-large.yaml", check=False))

    cluster.kubectl(*shlex.split(example("docs/gardener/accounts.md", "secret-reader"))[1:])
    without_secret = a_binding(namespace="garden-blue")
    cluster.wait(lambda: b"there is no Secret" in try_create(cluster, without_secret, "--dry-run=server").stderr)


def test_following_the_doctors_advice_gets_pods_counted(site: Site) -> None:
    cluster = site.cluster
    wait, doctor = (line.split()[1:] for line in example(GUIDE, "check").splitlines())
    cluster.kubectl(*wait)
    report = quotaapi(cluster, *doctor)
    assert mentions(report, "quotaapi install-meters", GUIDE)
    assert "helm" not in report.lower()

    commands = example(GUIDE, "meter").replace("$HOST", "localhost").replace("0.0.0.0", "127.0.0.1")
    install, start = map(str.split, commands.replace("8444", str(reserved_port(cluster))).splitlines())
    quotaapi(cluster, *install[1:])
    assert mentions(site.doctor().stdout, "quotaapi meter", GUIDE)

    cluster.apply(a_core("Namespace", "shop"))
    cluster.kubectl("label", "namespace", "shop", f"{METERED_LABEL}=true")
    cluster.apply(a_quota(namespace="shop", scope="shared", metrics={"pods": "0"}, selects={METERED_LABEL: "true"}))
    with subprocess.Popen([sys.executable, "-m", *start, f"--kubeconfig={cluster.admin}"], cwd=ROOT) as meter:
        try:
            pod = a_pod("web", "shop")
            cluster.wait(lambda: b"exceeded quota" in try_create(cluster, pod, "--dry-run=server").stderr)
        finally:
            meter.terminate()
    quotaapi(cluster, "meter", "--uninstall")
    cluster.kubectl("delete", "meter/pods", "meteredcluster/local")
    cluster.wait(lambda: site.doctor().returncode == 0)


def test_the_credentials_are_private_the_servers_own_and_last_more_than_a_month(site: Site) -> None:
    (entry,) = yaml.safe_load(site.files.kubeconfig.read_text())["users"]
    claims = decode_json(urlsafe_b64decode(entry["user"]["token"].split(".")[1] + "==")).value
    expiry = first_expiry(site.certificate().encode())

    assert {stat.S_IMODE(path.stat().st_mode) for path in site.files} == {0o600}
    assert entry["user"].keys() == {"token"}
    assert claims["sub"] == "system:serviceaccount:quotaapi:quotaapi"
    assert "exp" not in claims
    assert expiry is not None
    assert expiry > datetime.now(UTC) + timedelta(days=300)


def test_registering_again_renews_the_certificate_without_an_interruption(site: Site) -> None:
    kubeconfig = site.files.kubeconfig.read_text()
    old = site.files.cert.read_text()

    def is_renewed() -> bool:
        served = site.certificate()
        assert site.read_as_new_user().stderr == b""
        return served == site.files.cert.read_text() != old

    quotaapi(site.cluster, *site.register)

    site.cluster.wait(is_renewed)
    assert site.files.kubeconfig.read_text() == kubeconfig


def test_a_refused_credential_is_named_and_registering_again_replaces_it(site: Site) -> None:
    assert site.doctor().returncode == 0
    site.cluster.kubectl("delete", "serviceaccount", "quotaapi", "-n", "quotaapi")
    site.cluster.wait(lambda: site.read_as_new_user().returncode != 0)
    error = refusal(site.read_as_new_user())
    report = site.doctor()

    quotaapi(site.cluster, *site.register)
    site.cluster.wait(lambda: site.read_as_new_user().returncode == 0)

    assert mentions(error, "refuses", "credential")
    assert report.returncode == 1
    assert mentions(report.stdout, "refuses", "credential", "quotaapi register")


@pytest.mark.exhaustive
def test_unregistering_revokes_the_token_for_good(site: Site, tmp_path: Path) -> None:
    leaked = tmp_path / "kubeconfig"
    leaked.write_bytes(site.files.kubeconfig.read_bytes())

    def is_revoked() -> bool:
        return b"logged in" in site.cluster.kubectl("get", "--raw=/api", config=leaked, check=False).stderr

    quotaapi(site.cluster, *example(GUIDE, "unregister").split()[1:])
    site.cluster.wait(is_revoked)
    quotaapi(site.cluster, *site.register)
    wait_until_served(site.cluster)
    site.cluster.wait(lambda: site.read_as_new_user().returncode == 0)

    assert is_revoked()
