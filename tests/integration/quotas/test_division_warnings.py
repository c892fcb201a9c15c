"""The server's warnings about divided quotas and budgets, and the sums in a usage report."""

import pytest

from tests.helpers.clients.api import Api, Object
from tests.helpers.objects.builders import a_claim, a_quota, a_request
from tests.helpers.waiting import until

PARENT = "namespaces/platform/quotas/research"
DRY_RUN = {"dryRun": "All"}


def a_parent(**budget: str) -> Object:
    quota = a_quota(namespace="platform", name="research", scope="shared", metrics={"gpu": "10"}, selects={})
    # The server is shared with other tests, whose namespaces would count too.
    by_name = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": ["a", "b"]}
    quota["spec"]["namespaceSelector"] = {"matchExpressions": [by_name]}
    if budget:
        quota["spec"]["budget"] = {"metrics": budget}
    return quota


def a_child(name: str, scope: str, gpus: int) -> Object:
    return a_quota(
        namespace="research", name=name, scope=scope, metrics={"gpu": str(gpus)}, selects={}, parent="platform/research"
    )


async def test_the_warning_about_a_grant_and_the_report_have_the_same_sums(api: Api) -> None:
    claims = [a_claim(metrics={"gpu": "1"}, namespace=name, binding=None) for name in "ab"]
    request = a_request(name="more", namespace="a", metrics={"gpu": "2"})
    request["spec"]["quotaRef"] = {"namespace": "research", "name": "students"}
    await api.have(a_parent(), a_child("vision", "shared", 4), a_child("students", "project", 3))
    await api.have(*claims, request)
    approval = "namespaces/a/quotarequests/more/approval"

    async def limits() -> Object:
        report = (await api.request("GET", f"{PARENT}/usage?groupBy=quota")).body["items"][0]
        return {row["quota"]["metadata"]["name"]: row["limits"] for row in report["rows"]}

    async def has_given(gpus: str) -> bool:
        return bool((await limits())["research"][0]["givenToChildren"] == gpus)

    await until(lambda: has_given("10"))
    trial = await api.request("PUT", approval, {"decision": "Grant"}, params=DRY_RUN)
    assert await has_given("10")
    granted = await api.request("PUT", approval, {"decision": "Grant"})
    await until(lambda: has_given("12"))

    (warning,) = trial.warnings
    assert "gpu=12," in warning
    assert granted.warnings == trial.warnings
    gpus = {"metric": "gpu", "used": "2", "state": "BelowThreshold"}
    assert await limits() == {
        "research": [gpus | {"hard": "10", "givenToChildren": "12", "overcommittedBy": "2"}],
        "students": [gpus | {"hard": "8", "hardPerNamespace": "3", "granted": "2"}],
        "vision": [gpus | {"hard": "4"}],
    }
    (of_user,) = (await api.request("GET", "namespaces/a/usagereports?groupBy=quota")).body["items"]
    assert {field for row in of_user["rows"] for field in row} == {"name", "used", "running", "pending"}


@pytest.mark.parametrize("has_budget", [False, True])
@pytest.mark.parametrize("has_child", [False, True])
async def test_deleting_a_quota_warns_of_its_children_and_its_budget(
    api: Api, has_child: bool, has_budget: bool
) -> None:
    await api.have(a_parent(gpu="100") if has_budget else a_parent())
    if has_child:
        await api.have(a_child("vision", "shared", 4))

    trial = await api.request("DELETE", PARENT, params=DRY_RUN)
    deleted = await api.request("DELETE", PARENT)

    assert (trial.status, deleted.status) == (200, 200)
    assert trial.warnings == deleted.warnings
    assert len(trial.warnings) == has_child + has_budget
    assert any("research/vision" in warning for warning in trial.warnings) == has_child


@pytest.mark.parametrize(
    ("budget", "removed"),
    [(None, ["cpu, gpu"]), ({"metrics": {"cpu": None}}, ["cpu"]), ({"metrics": {"gpu": None, "gpus": "50"}}, [])],
)
async def test_removing_a_budget_gets_a_warning(api: Api, budget, removed: list[str]) -> None:
    await api.have(a_parent(cpu="100", gpu="100"))

    answer = await api.patch("Quota", "platform", "research", {"spec": {"budget": budget}})

    assert answer.status == 200
    warnings = [warning for warning in answer.warnings if " is removed " in warning]
    assert len(warnings) == len(removed)
    assert all(f"for {names} is" in text for names, text in zip(removed, warnings, strict=True))
