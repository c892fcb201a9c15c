"""The example policy keeps a tenant who may label a namespace from escaping its limits and its bill."""

from collections.abc import Iterator

import pytest
import yaml

from apis.meta.encoding import codec
from hack.generate_chart import CHART
from tests.helpers.documented import example
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.server.process import ROOT

pytestmark = pytest.mark.e2e

POLICY = ROOT / example("docs/reference/security.md", "namespace-labels").split()[-1]
BILLING_LABELS = yaml.safe_load((CHART / "values.yaml").read_text())["billingLabels"]
METERED = "quota.garden.sapcloud.io/metered"
FAILURE_POLICY = "quota.garden.sapcloud.io/failure-policy"
DELETION_POLICY = "quota.garden.sapcloud.io/deletion-policy"
CHARGE_TO = "quota.garden.sapcloud.io/charge-to"
NAME = "self-service"
"""The name of the tenant, and of their namespace and roles."""


def is_refused(cluster: RealCluster, *arguments: str, body: object = None) -> bool:
    """Tries a change as the tenant, and returns whether the policy refused it. Any other error fails the test."""
    done = cluster.kubectl(f"--as={NAME}", *arguments, stdin=codec.encode(body), check=False)
    if done.returncode:
        assert b"(Forbidden)" in done.stderr, done.stderr
        assert b"can change these labels" in done.stderr, done.stderr
    return bool(done.returncode)


def patching(labels: object) -> tuple[str, ...]:
    patch = codec.encode({"metadata": {"labels": labels}}).decode()
    return "patch", "namespace", NAME, "--dry-run=server", "--type=merge", "--patch", patch


@pytest.fixture(scope="module", autouse=True)
def tenant(environment) -> Iterator[None]:
    """Applies the policy. The tenant may create and patch all namespaces, and update their own."""
    cluster = environment.cluster
    resources = "--resource=namespaces,namespaces/status,namespaces/finalize"
    cluster.kubectl("create", "namespace", NAME)
    cluster.kubectl("label", "namespace", NAME, f"{METERED}=true", f"team={NAME}")
    cluster.kubectl("create", "clusterrole", NAME, "--verb=get,create,patch", resources)
    cluster.kubectl("create", "clusterrolebinding", NAME, f"--clusterrole={NAME}", f"--user={NAME}")
    cluster.kubectl("create", "rolebinding", NAME, "-n", NAME, "--clusterrole=cluster-admin", f"--user={NAME}")
    cluster.wait(lambda: cluster.kubectl(f"--as={NAME}", *patching(None), check=False).returncode == 0)
    cluster.kubectl("apply", "-f", str(POLICY))
    try:
        cluster.wait(lambda: is_refused(cluster, *patching(None)))
        yield
    finally:
        cluster.kubectl("delete", "-f", str(POLICY))
        cluster.wait(lambda: not is_refused(cluster, *patching(None)))
        cluster.kubectl("delete", "namespace,clusterrole,clusterrolebinding", NAME, "--wait=false")


@pytest.mark.parametrize(
    "labels",
    [
        {METERED: None, "team": None},
        {METERED: "false"},
        {FAILURE_POLICY: "Ignore"},
        {DELETION_POLICY: "exempt"},
        {CHARGE_TO: "other"},
        *({key: "other"} for key in BILLING_LABELS),
    ],
    ids=",".join,
)
def test_only_an_administrator_changes_the_protected_labels(cluster: RealCluster, labels: object) -> None:
    assert is_refused(cluster, *patching(labels))
    cluster.kubectl(*patching(labels))


@pytest.mark.parametrize("subresource", ["", "/status", "/finalize"])
def test_a_tenant_cannot_remove_the_labels_with_an_update(cluster: RealCluster, subresource: str) -> None:
    namespace = cluster.get("namespace", NAME)
    del namespace["metadata"]["labels"]

    path = f"/api/v1/namespaces/{NAME}{subresource}?dryRun=All"
    assert is_refused(cluster, "replace", "--raw", path, "-f-", body=namespace)


def test_other_labels_stay_open(cluster: RealCluster) -> None:
    assert not is_refused(cluster, *patching({"environment": "test"}))


@pytest.mark.parametrize(
    ("labels", "refused"),
    [
        ({}, False),
        ({METERED: "true", "team": "other"}, False),
        ({FAILURE_POLICY: "Ignore"}, True),
        ({DELETION_POLICY: "exempt"}, True),
        ({CHARGE_TO: "a"}, True),
    ],
)
def test_a_new_namespace_can_have_any_labels_except_the_reserved_ones(cluster, labels: object, refused: bool) -> None:
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": f"{NAME}-new", "labels": labels}}

    assert is_refused(cluster, "create", "--dry-run=server", "-f-", body=namespace) is refused
