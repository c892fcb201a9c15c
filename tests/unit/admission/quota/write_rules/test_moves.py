"""Which changes of `spec.parentRef` are refused. `tests/integration/quotas/test_moves.py` shows their effects."""

import pytest

from admission.attributes import UpdateAttributes
from admission.plugins.rights.namespace_selectors import NamespaceSelectors
from admission.quota.write_rules.charge_path import UnresolvedError
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.garden.v1beta1.quotas.quota_fields import MAX_CHILDREN
from apis.meta.user import UserInfo
from apis.meta.values import Object
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_quota
from tests.helpers.status_errors import raises_status


def quota(name: str, parent: str | None = None, scope: str = "shared") -> Object:
    built = a_quota(namespace=name, scope=scope, selects={}, parent=parent and f"{parent}/quota")
    built["metadata"]["uid"] = name
    return built


@pytest.fixture
def tree() -> QuotaSimulator:
    simulator = QuotaSimulator()
    parents = {"top": None, "middle": "top", "bottom": "middle", "alone": None, "orphan": "missing"}
    for name, parent in parents.items():
        simulator.put(quota(name, parent))
    simulator.put(quota("each", scope="project"))
    return simulator


@pytest.mark.parametrize("dry_run", [False, True])
@pytest.mark.parametrize(
    ("name", "parent", "fact"),
    [
        ("alone", "missing", "existing"),
        ("middle", "each", "scope shared"),
        ("alone", "orphan", "valid parent"),
        ("top", "bottom", "descendant"),
        ("alone", "bottom", "3 levels"),
        ("top", "alone", "3 levels"),
    ],
)
def test_a_move_cannot_detach_a_quota(tree: QuotaSimulator, name: str, parent: str, fact: str, dry_run: bool) -> None:
    with raises_status(403, "spec.parentRef", fact):
        tree.put(quota(name, parent), dry_run=dry_run)


def test_an_older_quota_cannot_displace_a_child(tree: QuotaSimulator) -> None:
    for number in range(1, MAX_CHILDREN):
        tree.put(quota(f"team-{number}", "top"))

    with raises_status(403, f"{MAX_CHILDREN} child quotas"):
        tree.put(quota("alone", "top"))


def test_a_move_is_never_checked_against_an_outdated_tree(tree: QuotaSimulator) -> None:
    moved = quota("alone", "middle")
    change = tree.change(tree.write(tree.key_of(moved), moved))
    tree.put(quota("orphan", "alone"))

    with pytest.raises(UnresolvedError):
        tree.commit(change)


def test_a_deleted_namespace_keeps_its_quotas_when_one_of_them_moves(tree: QuotaSimulator) -> None:
    tree.namespaces.put("lab", {}, "uid")
    tree.follow("lab")
    before = tree.resolution("lab").selection
    del tree.namespaces.cluster["lab"]

    tree.put(quota("middle", "alone"))

    assert tree.resolution("lab").selection == before


class DepartmentAdminRights:
    """Allows everything in any namespace, including `divide`, but nothing cluster-wide."""

    async def may(self, user: UserInfo, verb: str, group: str, resource: str, namespace: str, name: str) -> bool:
        return bool(namespace)


@pytest.mark.parametrize(("old", "new"), [(None, "top"), ("top", "alone"), ("top", None)])
async def test_a_department_admin_cannot_move_a_quota(old: str | None, new: str | None) -> None:
    attributes = UpdateAttributes(QUOTA, "a", "quota", UserInfo("ada"), quota("a", new), quota("a", old))

    with raises_status(403, "spec.parentRef", "all namespaces"):
        await NamespaceSelectors(DepartmentAdminRights()).validate(attributes)
