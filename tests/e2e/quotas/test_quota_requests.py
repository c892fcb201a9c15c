"""Tests what users can see of an administrator's quotas, and who may decide on a QuotaRequest."""

from collections.abc import Iterator
from pathlib import Path
from uuid import uuid4

import pytest

from apis.garden.v1beta1.register import RESOURCES
from apis.group import GROUP
from apis.meta.encoding.codec import decode_yaml, encode, encode_yaml
from quotaapi.cli.kubectl_quota import main as kubectl_quota
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.people import person, refusal, user_with_role, wait_allowed
from tests.helpers.objects.builders import a_binding, a_core, a_quota, a_request, a_shoot, a_worker, an_object

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

READABLE = ",".join(r.group_resource for r in RESOURCES if r.namespaced and "list" in r.verbs)


@pytest.fixture
def namespaces(cluster: RealCluster, namespace: str) -> Iterator[list[str]]:
    """Two namespaces that use the quotas in `namespace`. The other one has a cluster of 7 machines."""
    names = [f"garden-{word}-{uuid4().hex[:6]}" for word in ("mine", "other")]
    cluster.apply(
        a_quota(name="total", namespace=namespace, metrics={"cpu": "16"}),
        a_quota(name="share", namespace=namespace, scope="project", metrics={"cpu": "14", "gpu": "0"}),
    )
    for name in names:
        binding = a_binding(namespace=name, quotas=["total", "share"], quota_namespace=namespace)
        cluster.apply(a_core("Namespace", name), binding)
    cluster.apply(a_shoot(name="theirs", namespace=names[1], workers=[a_worker(maximum=7)]))
    yield names
    for name in names:
        cluster.kubectl("delete", "namespace", name, "--wait=false", check=False)


def create(cluster: RealCluster, obj: Object, who: Path) -> str:
    """What kubectl prints, also if it fails."""
    done = cluster.kubectl("create", "-f", "-", config=who, stdin=encode_yaml(obj), check=False)
    return (done.stdout + done.stderr).decode()


def review(cluster: RealCluster, shoot: Object, who: Path) -> str:
    namespace = shoot["metadata"]["namespace"]
    body = an_object("QuotaReview", name="", namespace=namespace, spec={"shoot": shoot})
    path = f"/apis/{GROUP}/v1beta1/namespaces/{namespace}/quotareviews"
    done = cluster.kubectl("create", "--raw", path, "-f", "-", config=who, stdin=encode(body))
    return done.stdout.decode()


def test_a_user_sees_the_limits_and_nothing_of_other_namespaces(cluster, namespace, namespaces) -> None:
    mine, other = namespaces
    viewer = user_with_role(cluster, mine, "view", f"val-{mine}")
    editor = user_with_role(cluster, mine, "edit", f"eve-{mine}")
    small, more = (a_shoot(name=name, namespace=mine) for name in ("mine", "more"))

    told = [
        cluster.kubectl("get", "aq", "-n", mine, "-o", "yaml", config=viewer).stdout.decode(),
        cluster.kubectl("get", READABLE, "-n", mine, "-o", "yaml", config=viewer).stdout.decode(),
        create(cluster, small, editor),  # 16 of 16 cpus: a warning
        create(cluster, more, editor),
        review(cluster, more, editor),
    ]
    hidden = cluster.kubectl("get", "squota", "-n", namespace, config=viewer, check=False)

    assert "cannot list resource" in refusal(hidden)
    assert 'left:\n      cpu: "2"' in told[0]
    assert "Warning: quota " in told[2]
    assert all("exceeded quota: total" in text for text in told[3:])
    assert [text for text in told if other in text or "theirs" in text] == []


def decide(cluster: RealCluster, who: Path, namespace: str, decision: str = "Grant") -> str:
    path = f"/apis/{GROUP}/v1beta1/namespaces/{namespace}/quotarequests/request/approval"
    body = encode({"decision": decision})
    done = cluster.kubectl("replace", "--raw", path, "-f", "-", config=who, stdin=body, check=False)
    return "" if done.returncode == 0 else done.stderr.decode()


@pytest.mark.parametrize("role", ["view", "edit", "admin"])
def test_no_role_of_a_namespace_can_decide(cluster, namespace, namespaces, role) -> None:
    who = user_with_role(cluster, namespaces[0], role, f"{role}-{namespaces[0]}")
    request = a_request(namespace=namespaces[0], metrics={"gpu": "1"}, quota="share")
    request["spec"]["quotaRef"]["namespace"] = namespace

    made = create(cluster, request, who)
    assert ("created" in made) == (role != "view"), made
    if role == "view":
        cluster.apply(request)

    assert "cannot update resource" in decide(cluster, who, namespaces[0])


def test_a_shared_grant_outlasts_a_users_delete_and_ends_with_its_namespace(cluster, namespace) -> None:
    team = f"team-{uuid4().hex[:6]}"
    by_name = {"kubernetes.io/metadata.name": team}
    cluster.apply(
        a_core("Namespace", team),
        a_quota(name="team", namespace=namespace, scope="shared", metrics={"pods": "5"}, selects=by_name),
    )
    cluster.kubectl("wait", "--for=condition=Ready", "squota/team", "-n", namespace)
    who = user_with_role(cluster, team, "admin", f"ada-{team}")
    request = a_request(namespace=team, quota="team", metrics={"pods": "2"})
    request["spec"]["quotaRef"]["namespace"] = namespace

    def limit() -> object:
        return cluster.get("squota", "team", "-n", namespace)["status"]["hard"]["pods"]

    assert "created" in create(cluster, request, who)
    assert decide(cluster, cluster.admin, team) == ""
    refused = cluster.kubectl("delete", "qreq", "request", "-n", team, config=who, check=False)
    assert mentions(refusal(refused), "approve verb")
    assert limit() == "7"

    cluster.kubectl("delete", "namespace", team, "--wait=false")
    cluster.wait(lambda: limit() == "5")


def test_the_plugin_decides_as_the_user_whom_the_kubeconfig_impersonates(
    cluster, namespace, namespaces, tmp_path, capsys
) -> None:
    request = a_request(namespace=namespaces[0], metrics={"gpu": "1"}, quota="share")
    request["spec"]["quotaRef"]["namespace"] = namespace
    cluster.apply(request)
    config = decode_yaml(cluster.admin.read_bytes()).value
    config["users"][0]["user"]["as"] = "nobody"
    (tmp_path / "config").write_bytes(encode(config))
    approve = [f"--kubeconfig={tmp_path}/config", "-n", namespaces[0], "approve", "request", "--yes"]

    assert kubectl_quota(approve) == 1
    assert "cannot get resource" in capsys.readouterr().err
    assert kubectl_quota([*approve, "--as=sue", "--as-group=a", "--as-group=system:masters"]) == 0
    assert cluster.get("qreq", "request", "-n", namespaces[0])["status"]["decidedBy"] == "sue"


def test_a_decision_needs_the_verb_approve_on_the_quota(cluster, namespace, namespaces) -> None:
    """As docs/tasks/roles.md has it."""
    mine = namespaces[0]
    group = f"approvers-{namespace}"
    request = a_request(namespace=mine, metrics={"gpu": "1"}, quota="share")
    request["spec"]["quotaRef"]["namespace"] = namespace
    cluster.apply(request)
    who = person(cluster, f"sue-{namespace}", group)
    cluster.kubectl("create", "clusterrolebinding", group, "--clusterrole=quotaapi:approver", f"--group={group}")
    wait_allowed(cluster, who, "update", f"quotarequests.{GROUP}", "--subresource=approval", "-n", mine)

    assert mentions(decide(cluster, who, mine), "approve verb", f"{namespace}/share")

    cluster.kubectl("create", "role", "approve-quotas", "-n", namespace, "--verb=approve", f"--resource=quotas.{GROUP}")
    cluster.kubectl(
        "create", "rolebinding", "approve-quotas", "-n", namespace, "--role=approve-quotas", f"--group={group}"
    )
    cluster.wait(lambda: decide(cluster, who, mine) == "")  # a denial is cached for ten seconds
    usage = cluster.get("quotausages", f"{namespace}.share", "-n", mine)
    assert usage["status"]["hard"]["gpu"] == "1"
    assert decide(cluster, who, mine, "Deny") == ""
