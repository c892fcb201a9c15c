"""What the writer of a parent or a child is told, and what is kept from one who may not divide the parent."""

from apis.garden.v1beta1.quotas.quota_fields import MAX_CHILDREN
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.in_process.department import Department
from tests.helpers.objects.builders import a_quota
from tests.helpers.status_errors import raises_status


def a_department_quota(name: str, gpus: int, *, hours: int = 0, period: str = "Month") -> Object:
    """Returns the parent platform/research, or a child of it."""
    home, parent = ("platform", None) if name == "research" else ("research", "platform/research")
    quota = a_quota(name=name, namespace=home, scope="shared", metrics={"gpu": str(gpus)}, selects={}, parent=parent)
    if hours:
        quota["spec"]["budget"] = {"metrics": {"gpu": str(hours)}, "period": period}
    return quota


async def test_children_that_exceed_their_parent_warn_whoever_divides_or_writes_it() -> None:
    department = Department(
        a_department_quota("research", 64), a_department_quota("vision", 40), a_department_quota("speech", 20)
    )

    assert await department.write(a_department_quota("speech", 24)) == []
    (by_child,) = await department.write(a_department_quota("robots", 5))
    assert mentions(by_child, "limits", "platform/research", "gpu=65", 64)
    (by_parent,) = await department.write(a_department_quota("research", 59), "admin")
    assert mentions(by_parent, "limits", "gpu=60", 59)
    assert await department.write(a_department_quota("speech", 1000), "team-lead") == []


async def test_a_missing_parent_is_named_only_to_whoever_may_divide_it() -> None:
    (warning,) = await Department().write(a_department_quota("vision", 1))

    assert mentions(warning, "platform/research", "shared")
    assert await Department().write(a_department_quota("vision", 1), "team-lead") == []


async def test_budgets_are_added_if_they_have_the_period_of_the_parent() -> None:
    department = Department(a_department_quota("research", 64, hours=100), a_department_quota("vision", 1, hours=80))

    (warning,) = await department.write(a_department_quota("speech", 1, hours=30))

    assert mentions(warning, "budgets", "platform/research", "gpu=110", 100)
    assert await department.write(a_department_quota("speech", 1, hours=30, period="Once")) == []


async def test_a_full_parent_takes_no_further_child_and_its_children_can_be_changed() -> None:
    department = Department(*(a_department_quota(f"team-{number}", 1) for number in range(MAX_CHILDREN)))

    with raises_status(403, "platform/research", MAX_CHILDREN):
        await department.write(a_department_quota("more", 1))
    assert await department.write(a_department_quota("team-0", 2)) == []


async def test_a_child_of_scope_project_counts_for_each_namespace_before_it_is_ready() -> None:
    students = a_department_quota("students", 10)
    students["spec"]["scope"] = "project"
    parent = a_department_quota("research", 29)

    (as_written,) = await Department(parent).write(students)
    (as_sibling,) = await Department(parent, students).write(a_department_quota("vision", 1))

    assert "gpu=30," in as_written
    assert "gpu=31," in as_sibling


async def test_a_grant_warns_only_of_what_it_raises_and_only_those_who_may_see_the_parent() -> None:
    department = Department(a_department_quota("research", 64, hours=10), a_department_quota("vision", 60, hours=20))
    too_many = {"metrics": {"gpu": "5"}}

    for user in ("department-admin", "auditor"):
        (warning,) = await department.grant("vision", too_many, user)
        assert "gpu=65," in warning
    assert await department.grant("vision", too_many, "team-lead") == []
    assert await department.grant("vision", {"metrics": {"gpu": "4"}}, "department-admin") == []


async def test_a_child_can_only_leave_its_parent_if_its_own_selector_requires_a_label() -> None:
    department = Department(a_department_quota("research", 64), a_department_quota("vision", 1))
    alone = a_department_quota("vision", 1)
    del alone["spec"]["parentRef"]

    with raises_status(403, causes=[("spec.parentRef", "FieldValueForbidden")]):
        await department.write(alone)
    alone["spec"]["namespaceSelector"] = {"matchLabels": {"team": "vision"}}
    assert await department.write(alone) == []
