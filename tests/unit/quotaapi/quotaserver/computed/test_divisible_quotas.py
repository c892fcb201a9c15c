"""A list of DivisibleQuotas names the shared quotas that the caller may divide, and nothing else."""

from base64 import urlsafe_b64decode
from dataclasses import replace

from admission.quota.model.view_cache import ViewCache
from apis.garden.v1beta1.register import DIVISIBLE_QUOTA
from apis.meta.user import UserInfo
from quotaapi.apiserver.endpoints.request.list_options import list_query
from quotaapi.quotaserver.computed import divisible_quota_rest
from quotaapi.quotaserver.computed.divisible_quota_rest import DivisibleQuotaRest
from tests.helpers.in_process.world import a_world
from tests.helpers.objects.builders import a_quota


class DividesOwnName:
    """Lets each user divide the quotas that begin with their name, and create quotas in `leads`."""

    def __init__(self) -> None:
        self.reviews = 0

    async def may(self, user: UserInfo, verb: str, group: str, resource: str, namespace: str, name: str) -> bool:
        self.reviews += 1
        if verb == "create":
            return (resource, namespace) == ("quotas", "leads")
        return (verb, resource) == ("divide", "quotas") and name.startswith(user.name)


async def test_only_the_names_of_the_callers_shared_quotas_are_listed() -> None:
    scopes = {"research": "shared", "research-each": "project", "sales": "shared"}
    async with a_world() as world:
        for name, scope in scopes.items():
            await world.have(a_quota(name=name, namespace="platform", scope=scope, selects={}))
        rest = DivisibleQuotaRest(world.registry.reader, ViewCache(), DividesOwnName())
        anonymous = list_query(DIVISIBLE_QUOTA, "")

        page = await rest.list("leads", replace(anonymous, user=UserInfo("research")))

        assert (await rest.list("leads", anonymous)).records == []
    (item,) = (record.object() for record in page.records)
    assert item["quotaRef"] == {"namespace": "platform", "name": "research"}
    assert item.keys() == {"apiVersion", "kind", "metadata", "quotaRef"}


async def test_a_team_member_causes_only_one_access_review() -> None:
    rights = DividesOwnName()
    async with a_world() as world:
        for name in ("research", "sales", "support"):
            await world.have(a_quota(name=name, namespace="platform", scope="shared", selects={}))
        rest = DivisibleQuotaRest(world.registry.reader, ViewCache(), rights)
        query = replace(list_query(DIVISIBLE_QUOTA, ""), user=UserInfo("ada"))

        page = await rest.list("vision", query)

    assert (page.records, rights.reviews) == ([], 1)


async def test_quotas_of_the_lowest_level_are_neither_checked_nor_listed() -> None:
    parents = {"platform": None, "research": "platform/lab", "vision": "research/lab"}
    rights = DividesOwnName()
    async with a_world() as world:
        for namespace, parent in parents.items():
            await world.have(a_quota(name="lab", namespace=namespace, scope="shared", selects={}, parent=parent))
        rest = DivisibleQuotaRest(world.registry.reader, ViewCache(), rights)
        query = replace(list_query(DIVISIBLE_QUOTA, ""), user=UserInfo("lab"))

        page = await rest.list("leads", query)

    owners = [record.object()["quotaRef"]["namespace"] for record in page.records]
    assert owners == ["platform", "research"]
    assert rights.reviews == 1 + 2


async def test_a_long_list_continues_without_naming_the_quotas_of_others(monkeypatch) -> None:
    monkeypatch.setattr(divisible_quota_rest, "MAX_CHECKED", 2)
    async with a_world() as world:
        for name in ("hidden-1", "hidden-2", "research"):
            await world.have(a_quota(name=name, namespace="platform", scope="shared", selects={}))
        rest = DivisibleQuotaRest(world.registry.reader, ViewCache(), DividesOwnName())
        query = replace(list_query(DIVISIBLE_QUOTA, ""), user=UserInfo("research"))

        first = await rest.list("leads", query)
        await world.delete("quotas", "platform", "hidden-1")
        second = await rest.list("leads", replace(query, continue_token=first.continue_token))

    assert first.records == []
    assert b"hidden" not in urlsafe_b64decode(first.continue_token + "==")
    assert [record.object()["quotaRef"]["name"] for record in second.records] == ["research"]
    assert not second.continue_token
