"""A role for one verb or one object allows nothing else on the server's own port, whatever the path and the method."""

from collections.abc import Callable

import pytest

from apis.meta.encoding.codec import decode_json, encode
from tests.helpers.clients.api import Answer, Api
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_quota
from tests.helpers.server.aggregated import EXEMPT
from tests.helpers.server.process import GROUP_PATH

pytestmark = pytest.mark.integration

APPLY = "application/apply-patch+yaml"
SELECTS_MINE = {"fieldSelector": "metadata.name=mine"}


@pytest.fixture
async def admin(connect, namespace) -> Api:
    """Returns a client that may do everything, after it has created the quotas `another` and `mine`."""
    api = Api(connect(EXEMPT))
    await api.have(*(a_quota(name=name, namespace=namespace) for name in ("another", "mine")))
    return api


def is_always_allowed(review) -> bool:
    """The administrator may do everything. Everyone may update a status, because creating a quota requires that."""
    asked = review["resourceAttributes"]
    return review["user"] == EXEMPT or (asked["verb"], asked.get("subresource")) == ("update", "status")


@pytest.fixture
def user_with(cluster, connect, admin, namespace) -> Callable[..., Api]:
    """Returns a client whose role has the given verbs, and is limited to one object if there is a `name`."""

    def user_with(*verbs: str, name: str = "") -> Api:
        def may(review) -> bool:
            asked = review["resourceAttributes"]
            return is_always_allowed(review) or (asked["verb"] in verbs and name in ("", asked.get("name")))

        cluster.may = may
        return Api(connect(namespace))

    return user_with


async def labels(admin: Api, namespace: str) -> dict[str, object]:
    """Returns the labels of each quota in a namespace, by the quota's name."""
    quotas = await admin.items("Quota", namespace)
    return {quota["metadata"]["name"]: quota["metadata"].get("labels") for quota in quotas}


async def apply(user: Api, namespace: str, name: str, **params: str) -> Answer:
    path = f"namespaces/{namespace}/quotas/{name}"
    quota = a_quota(name=name, namespace=namespace)
    return await user.request(
        "PATCH", path, quota, params={"fieldManager": "user", **params}, headers={"Content-Type": APPLY}
    )


@pytest.mark.parametrize("params", [{}, SELECTS_MINE])
async def test_a_watch_with_a_name_in_its_path_only_shows_that_object(
    admin, user_with, namespace, quotas, params
) -> None:
    session = user_with("watch", name="mine").session

    async with session.get(f"{GROUP_PATH}/watch/{quotas}/mine", params=params) as response:
        for name in ("another", "mine"):
            await admin.patch("Quota", namespace, name, {"metadata": {"labels": {"changed": name}}})
        shown = set()
        async for line in response.content:
            metadata = decode_json(line).value["object"]["metadata"]
            shown.add(metadata["name"])
            if metadata.get("labels") == {"changed": "mine"}:
                break

    assert shown == {"mine"}


@pytest.mark.parametrize("selector", ["metadata.name=another", "metadata.name!=mine"])
async def test_a_selector_cannot_contradict_the_name_in_the_path_of_a_watch(user_with, quotas, selector) -> None:
    session = user_with("watch", name="mine").session

    async with session.get(f"{GROUP_PATH}/watch/{quotas}/mine", params={"fieldSelector": selector}) as response:
        assert response.status == 400
        assert mentions((await response.json())["message"], "fieldSelector", "metadata.name=mine")


async def test_a_watch_path_without_a_name_needs_the_permission_for_the_collection(user_with, quotas) -> None:
    session = user_with("watch", name="mine").session

    async with session.get(f"{GROUP_PATH}/watch/{quotas}", params=SELECTS_MINE) as response:
        assert response.status == 403


@pytest.mark.parametrize(
    ("method", "target"), [("POST", ""), ("PUT", "/mine"), ("PATCH", "/mine"), ("DELETE", "/mine"), ("DELETE", "")]
)
async def test_a_watch_path_changes_nothing(admin, namespace, quotas, method, target) -> None:
    stored = (await admin.get("Quota", namespace, "mine")).body
    quota = stored if target else a_quota(name="new", namespace=namespace)
    quota["metadata"]["labels"] = {"changed": "yes"}
    headers = {"Content-Type": "application/merge-patch+json"} if method == "PATCH" else {}
    body = None if method == "DELETE" else quota

    response = await admin.session.request(method, f"{GROUP_PATH}/watch/{quotas}{target}", json=body, headers=headers)

    assert (response.status, await labels(admin, namespace)) == (404, {"another": None, "mine": None})


async def test_a_role_for_one_object_cannot_delete_a_collection(admin, user_with, namespace, quotas) -> None:
    answer = await user_with("deletecollection", name="mine").request("DELETE", quotas, params=SELECTS_MINE)

    assert (answer.status, set(await labels(admin, namespace))) == (403, {"another", "mine"})


@pytest.mark.parametrize("params", [{}, {"dryRun": "All"}])
async def test_applying_a_missing_object_needs_the_verb_create(admin, user_with, namespace, params) -> None:
    user = user_with("get", "patch")

    refused = await apply(user, namespace, "new", **params)

    assert refused.status == 403
    assert mentions(refused.message, "cannot create", "new")
    assert set(await labels(admin, namespace)) == {"another", "mine"}
    assert (await apply(user, namespace, "mine", **params)).status == 200


async def test_a_role_for_one_name_can_create_that_object_by_applying_it(user_with, namespace) -> None:
    user = user_with("create", "patch", name="new")

    assert (await apply(user, namespace, "new")).status == 201


async def test_an_apply_in_a_batch_also_needs_the_verb_create(cluster, admin, connect, namespace, quotas) -> None:
    def may(review) -> bool:
        asked = review["resourceAttributes"]
        return is_always_allowed(review) or asked["verb"] == "patch" or asked.get("subresource") == "batch"

    cluster.may = may
    body = encode(a_quota(name="new", namespace=namespace)).decode()
    path = f"{GROUP_PATH}/{quotas}/new?fieldManager=user"
    item = {"method": "PATCH", "path": path, "contentType": APPLY, "body": body}

    answer = await Api(connect(namespace)).request("POST", f"{quotas}/-/batch", [item])

    assert (answer.body["code"], set(await labels(admin, namespace))) == (403, {"another", "mine"})
