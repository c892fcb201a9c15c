"""The users of a namespace can see the limits that apply to them, with kubectl and over HTTP."""

from tests.helpers.clients.api import Api
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot

ONE = "garden-one"
TWO = "garden-two"
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"


async def have_two_namespaces(api: Api) -> None:
    await api.have(
        a_profile(),
        a_quota(name="account", metrics={"cpu": "20"}),
        a_quota(name="project", scope="project", metrics={"cpu": "10"}),
    )
    for namespace in (ONE, TWO):
        await api.have(a_binding(namespace=namespace, quotas=["account", "project"]), a_shoot(namespace=namespace))


async def test_limits_and_usage_follow_every_write(api: Api) -> None:
    await have_two_namespaces(api)

    found = await api.get("AppliedQuota", ONE, "garden-trial.account")
    assert found.body["status"]["used"] == {"cpu": "4"}
    assert found.body["status"]["usedHere"] == {"cpu": "2"}

    await api.delete("Shoot", TWO, "shoot")

    found = await api.get("AppliedQuota", ONE, "garden-trial.account")
    assert found.body["status"]["used"] == {"cpu": "2"}
    assert len(await api.items("AppliedQuota")) == 4
    assert len(await api.items("AppliedQuota", ONE)) == 2


async def test_the_table_has_limits_and_the_remaining_quota(api: Api) -> None:
    await have_two_namespaces(api)

    answer = await api.request("GET", f"namespaces/{ONE}/appliedquotas", headers={"Accept": TABLE})

    columns = [column["name"] for column in answer.body["columnDefinitions"]]
    shown = [dict(zip(columns, row["cells"], strict=True)) for row in answer.body["rows"]]
    assert [(row["Used"], row["Percent"], row["Remaining"]) for row in shown] == [
        ("cpu: 4/20", "20%", "cpu: 16"),
        ("cpu: 2/10", "20%", "cpu: 8"),
    ]


async def test_only_get_and_list_are_allowed(api: Api) -> None:
    await have_two_namespaces(api)
    path = f"namespaces/{ONE}/appliedquotas"
    named = f"{path}/garden-trial.account"
    current = await api.request("GET", named)

    for method, where, body in (
        ("POST", path, current.body),
        ("PUT", named, current.body),
        ("DELETE", named, None),
        ("DELETE", path, None),
        ("GET", f"{path}?watch=1", None),
    ):
        assert (await api.request(method, where, body)).status == 405, (method, where)


async def test_a_stand_alone_server_lists_the_quota_of_a_namespace_in_which_nothing_is_charged(api: Api) -> None:
    by_name = {"kubernetes.io/metadata.name": "fresh"}
    await api.have(a_quota(name="team", scope="shared", metrics={"pods": "3"}, selects=by_name))

    listed = await api.items("AppliedQuota", "fresh")

    assert [applied_quota["status"]["left"] for applied_quota in listed] == [{"pods": "3"}]
    assert (await api.get("AppliedQuota", "fresh", "garden-trial.team")).status == 200
    assert (await api.request("GET", "namespaces/fresh/usagereports?quota=garden-trial/team")).status == 200
    assert await api.items("AppliedQuota", "other") == []
    assert (await api.get("AppliedQuota", "other", "garden-trial.team")).status == 404
