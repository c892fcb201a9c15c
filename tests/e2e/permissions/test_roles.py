"""The rights of each role as described in docs/tasks/roles.md, tested with users who only have that role."""

import pytest

from apis.garden.v1beta1.register import RESOURCES
from apis.meta.encoding.codec import encode
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.people import Hands, hands, person, refusal, user_with_role, wait_allowed
from tests.helpers.objects.builders import (
    a_binding,
    a_core,
    a_correction,
    a_profile,
    a_quota,
    a_shoot,
    a_worker,
    an_object,
)

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

READ_IN_A_NAMESPACE = [
    resource.group_resource for resource in RESOURCES if resource.namespaced and "list" in resource.verbs
]
MAY_NOT = "cannot {} resource"


def a_private_binding(namespace: str) -> Object:
    return a_binding(
        name="mine", namespace=namespace, kind="PrivateSecretBinding", quotas=["quota"], quota_namespace=namespace
    )


def a_limit_range(namespace: str) -> Object:
    limits = [{"type": "Machine", "max": {"cpu": "8"}}]
    return an_object("ShootLimitRange", name="slr", namespace=namespace, spec={"limits": limits})


@pytest.fixture
def shoot(cluster: RealCluster, namespace: str) -> Object:
    made = a_shoot(namespace=namespace)
    cluster.apply(made)
    return made


@pytest.mark.parametrize("role", ["view", "edit", "admin"])
def test_every_user_reads_all_of_the_namespace(cluster, namespace, shoot, role) -> None:
    may = hands(cluster, namespace, role)
    base = f"/apis/garden.sapcloud.io/v1beta1/namespaces/{namespace}"
    below = ("quotas/quota/status", "shoots/shoot/status")

    assert may("get", ",".join(READ_IN_A_NAMESPACE)) == ""
    assert [may("get", "--raw", f"{base}/{path}") for path in below] == [""] * len(below)


@pytest.mark.parametrize("role", ["view", "edit", "admin"])
def test_no_user_can_change_quotas_ledgers_limit_ranges_or_shared_secrets(cluster, namespace, shoot, role) -> None:
    may = hands(cluster, namespace, role)
    limits = a_limit_range(namespace)
    usage = cluster.get("quotausages", "-n", namespace)["items"][0]["metadata"]["name"]

    denied = [
        may.create(a_quota(name="more", namespace=namespace)),
        may.label("quotas.garden.sapcloud.io/quota"),
        may("delete", "squota", "--all"),
        may.label(f"quotausage/{usage}"),
        may.create(limits),
        may.label("crosssecretbinding/binding"),
        may("delete", "crosssecretbinding", "binding"),
        may.create(a_binding(name="lent", namespace=namespace, quota_namespace=namespace)),
    ]

    assert [text for text in denied if "cannot" not in text] == []


@pytest.mark.parametrize("role", ["admin", "quotaapi:operator"])
def test_no_role_in_a_namespace_reads_the_whole_bill_or_corrects_it(cluster, namespace, role) -> None:
    may = hands(cluster, namespace, role)

    assert may("get", "bills,usagereports") == ""
    assert MAY_NOT.format("list") in may("get", "usagereports", "--all-namespaces")
    assert MAY_NOT.format("list") in may("get", "bills", "--all-namespaces")
    assert MAY_NOT.format("list") in may("get", "corrections")
    assert MAY_NOT.format("create") in may.create(a_correction("credit", namespace, "2026-01-01", {"cost": "-1"}))


def test_a_viewer_cannot_write(cluster, namespace, shoot) -> None:
    may = hands(cluster, namespace, "view")

    denied = [may.label("shoot/shoot"), may.create(a_private_binding(namespace))]

    assert [text for text in denied if "cannot" not in text] == []


@pytest.mark.parametrize("role", ["edit", "admin"])
def test_an_editor_can_write_shoots(cluster, namespace, role) -> None:
    may = hands(cluster, namespace, role)
    made = a_shoot(namespace=namespace)
    larger = a_shoot(namespace=namespace, workers=[a_worker(maximum=2)])

    assert [
        may.create(made),
        may.replace(larger),
        may.label("shoot/shoot"),
        may("delete", "shoot", "shoot"),
        may.create(made),
        may("delete", "shoots", "--all"),
    ] == [""] * 6


def test_an_editor_cannot_write_bindings(cluster, namespace) -> None:
    may = hands(cluster, namespace, "edit")

    assert MAY_NOT.format("create") in may.create(a_private_binding(namespace))


def test_an_admin_can_bind_secrets_of_the_namespace(cluster, namespace) -> None:
    may = hands(cluster, namespace, "admin")
    binding = a_private_binding(namespace)
    cluster.apply(a_core("Secret", "own", namespace))
    unlimited = a_binding(name="own", namespace=namespace, kind=binding["kind"], secret="own")

    assert [may.create(binding), may.label("psb/mine"), may.create(unlimited), may("delete", "psb", "own")] == [""] * 4
    assert mentions(may.replace({**binding, "quotas": []}), "update", f"{namespace}/quota")
    assert mentions(may("delete", "psb", "mine"), "update", f"{namespace}/quota")


def test_users_without_a_role_can_only_read_profiles(cluster, namespace) -> None:
    stranger = person(cluster, "stranger")

    profiles = cluster.kubectl("get", "cloudprofiles", "-o", "name", config=stranger)
    shoots = cluster.kubectl("get", "shoots", "-n", namespace, config=stranger, check=False)
    change = cluster.kubectl("delete", "cloudprofile", "aws", config=stranger, check=False)

    assert b"cloudprofile.garden.sapcloud.io/aws" in profiles.stdout
    assert "cannot list resource" in refusal(shoots)
    assert "cannot delete resource" in refusal(change)


@pytest.fixture
def operator(cluster: RealCluster, namespace: str) -> Hands:
    """A user with the role `quotaapi:operator`, bound as in docs/tasks/roles.md."""
    group = f"operators-{namespace}"
    cluster.kubectl("create", "clusterrolebinding", group, "--clusterrole=quotaapi:operator", f"--group={group}")
    who = person(cluster, f"sam-{namespace}", group)
    wait_allowed(cluster, who, "create", "quotas.garden.sapcloud.io", "-n", namespace)
    return Hands(cluster, who, namespace)


def test_an_operator_can_write_every_kind_of_the_group(cluster, namespace, operator, shoot) -> None:
    profile = a_profile(name=f"sky-{namespace}")
    limits = a_limit_range(namespace)
    condition = {"type": "Tried", "status": "True", "reason": "Trial", "message": "it was"}
    condition["lastTransitionTime"] = "2024-01-02T03:04:05Z"
    status = encode({"status": {"conditions": [condition]}}).decode()

    assert [
        operator.create(profile),
        operator.label(f"cloudprofile/sky-{namespace}"),
        operator("delete", "cloudprofile", f"sky-{namespace}"),
        operator.create(a_quota(name="more", namespace=namespace)),
        operator.label("squota/more"),
        operator("patch", "squota", "more", "--subresource=status", "--type=merge", "-p", status),
        operator("delete", "squota", "more"),
        operator.create(limits),
        operator.label("slr/slr"),
        operator("delete", "slr", "slr"),
        operator.label("shoot/shoot"),
        operator.label("csb/binding"),
        operator("get", ",".join(READ_IN_A_NAMESPACE)),
        operator("get", "bills,corrections", "--all-namespaces"),
    ] == [""] * 14


def test_an_operator_can_bind_a_secret_with_the_right_to_read_it(cluster, namespace, operator) -> None:
    lent = a_binding(name="lent", namespace=namespace, quotas=["quota"], quota_namespace=namespace)

    denied = operator.create(lent)
    # As docs/tasks/roles.md has it.
    cluster.kubectl(
        "create", "role", "account", "-n", namespace, "--verb=get", "--resource=secrets", "--resource-name=account"
    )
    cluster.kubectl(
        "create", "rolebinding", "account", "-n", namespace, "--role=account", f"--group=operators-{namespace}"
    )

    assert "cannot reference a secret you are not allowed to read" in denied
    # The server caches the denial for a short time.
    cluster.wait(lambda: operator.create(lent) == "")
    assert operator("get", "secrets") != ""
    assert [
        operator("patch", "csb", "lent", "--type=merge", "-p", '{"quotas":[]}'),
        operator("delete", "csb", "lent"),
    ] == ["", ""]


def test_the_role_edit_can_neither_pad_a_shoot_nor_remove_a_protected_finalizer(
    cluster, namespace, operator, shoot
) -> None:
    editor = Hands(cluster, user_with_role(cluster, namespace, "edit", "eve"), namespace)
    patch = ("patch", "shoot", "shoot", "--type=merge", "--patch-file=/dev/stdin")
    padding = encode({"metadata": {"annotations": {"padding": "x" * 200_000}}})
    protect, release = (encode({"metadata": {"finalizers": left}}) for left in (["gardener"], None))

    assert mentions(editor(*patch, stdin=padding), "maximum", 131072)
    assert [operator(*patch, stdin=padding), operator(*patch, stdin=protect)] == ["", ""]
    assert mentions(editor(*patch, stdin=release), "update verb", "shoots/finalizers")
    assert operator(*patch, stdin=release) == ""
