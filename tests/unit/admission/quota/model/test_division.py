"""The tree of divided quotas: what a child selects, and why it may select nothing."""

from collections.abc import Mapping

from admission.quota.model.selection import MAX_CHILD_QUOTAS, QuotaSelector, Selectors
from apis.garden.storage_keys import object_key, split_object_key
from apis.garden.v1beta1.quotas.quota_fields import MAX_CHILDREN
from apis.meta.values import Object
from tests.helpers.objects.builders import a_quota

RESEARCH = {"department": "research"}
SALES = {"department": "sales"}


def quota(name: str, parent: str = "", selects: Mapping[str, str] | None = None, scope: str = "shared") -> Object:
    """Each quota is in the namespace of its own name. By default it selects all namespaces."""
    reference = f"{parent}/{parent}" if parent else None
    return a_quota(name=name, namespace=name, scope=scope, selects=selects or {}, parent=reference)


def selectors_of(*oldest_first: Object) -> Selectors:
    selectors = []
    for age, obj in enumerate(oldest_first):
        name = obj["metadata"]["name"]
        obj["metadata"].setdefault("uid", name)
        obj["metadata"]["creationTimestamp"] = f"{2000 + age}-01-01T00:00:00Z"
        if "namespaceSelector" in obj["spec"]:
            selectors.append(QuotaSelector.of_object(object_key("quotas", name, name), obj))
    return Selectors(None, reversed(selectors))


def a_namespace(labels: Mapping[str, str]) -> Object:
    return {"metadata": {"labels": labels}}


def reasons(selectors: Selectors) -> dict[str, str]:
    return {split_object_key(key)[2]: why.value for key, why in selectors.detached.items()}


def test_a_child_selects_only_what_all_its_ancestors_select() -> None:
    selectors = selectors_of(
        quota("all-of-vision", "vision"),
        quota("vision", "research", {"team": "vision"}),
        quota("research", selects=RESEARCH),
    )

    def matching(labels: Mapping[str, str]) -> list[str]:
        return [quota.uid for quota in selectors.matching(a_namespace(labels))]

    assert matching(RESEARCH | {"team": "vision"}) == ["research", "vision", "all-of-vision"]
    assert matching(RESEARCH) == ["research"]
    assert matching(SALES | {"team": "vision"}) == []


def test_each_child_that_reaches_no_root_selects_nothing_and_has_a_reason() -> None:
    selectors = selectors_of(
        *(quota("one"), quota("two", "one"), quota("three", "two")),
        *(quota("four", "three"), quota("five", "four")),
        *(quota("orphan", "missing"), quota("below-orphan", "orphan")),
        *(quota("each", scope="project"), quota("below-each", "each")),
        *(quota("below-cycle", "hen"), quota("hen", "egg"), quota("egg", "hen")),
    )

    assert [quota.uid for quota in selectors.quotas] == ["one", "each", "two", "three"]
    assert reasons(selectors) == {
        "four": "TooDeep",
        "five": "ParentDetached",
        "orphan": "ParentNotFound",
        "below-orphan": "ParentDetached",
        "below-each": "ParentNotFound",
        "hen": "ParentDetached",
        "egg": "ParentDetached",
        "below-cycle": "ParentDetached",
    }


def test_children_crowd_only_their_parents_namespaces_and_displace_no_younger_root() -> None:
    children = [quota(f"child-{n}", "research") for n in range(MAX_CHILDREN + 1)]
    selectors = selectors_of(*children, quota("research", selects=RESEARCH), quota("company"))

    inside = selectors.select("lab", a_namespace(RESEARCH), None)
    outside = selectors.select("shop", a_namespace(SALES), None)

    assert [quota.uid for quota in inside.quotas[:4]] == ["research", "company", "child-0", "child-1"]
    assert inside.excess == MAX_CHILDREN - MAX_CHILD_QUOTAS
    assert ([quota.uid for quota in outside.quotas], outside.excess) == (["company"], 0)
    assert reasons(selectors) == {f"child-{MAX_CHILDREN}": "TooManyChildren"}


def test_grandchildren_count_towards_the_limit_of_their_own_hierarchy_only() -> None:
    selectors = selectors_of(
        *(quota(f"team-{n}", "research") for n in range(20)),
        *(quota("research", "company"), quota("company")),
        *(quota("sites"), quota("europe", "sites"), quota("berlin", "europe")),
    )

    selection = selectors.select("lab", a_namespace({}), None)

    teams = [f"team-{n}" for n in range(MAX_CHILD_QUOTAS - 1)]
    assert [quota.uid for quota in selection.quotas] == ["company", "sites", "research", "europe", *teams, "berlin"]
    assert selection.excess == 20 - len(teams)


def test_what_a_deleted_namespace_has_left_behind_leaves_a_child_with_its_parent() -> None:
    before = selectors_of(quota("research"), quota("vision", "research"))
    stored = before.select("lab", a_namespace({}), None)
    replaced = quota("research")
    replaced["metadata"]["uid"] = "second"
    after = selectors_of(replaced, quota("vision", "research"))

    assert before.select("lab", None, stored) == stored
    assert after.select("lab", None, stored).quotas == ()
