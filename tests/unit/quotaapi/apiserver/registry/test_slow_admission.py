"""Admission runs outside of locks: a plugin that waits holds up only its own request."""

import asyncio
from collections.abc import AsyncIterator, Coroutine, Mapping
from typing import Any

import pytest

from admission.attributes import Attributes
from apis.meta import errors
from apis.meta.encoding.codec import Decoded
from apis.meta.errors import StatusError
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.registry import guaranteed_update
from quotaapi.apiserver.registry.request_options import DeleteOptions, WriteOptions, Written
from quotaapi.apiserver.registry.rest import Rest
from tests.helpers.in_process.registry_rig import USER, merging
from tests.helpers.in_process.stored_registry import a_registry
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.waiting import idle

SLOW = UserInfo("slow", ())
QUOTA = ("garden-trial", "quota")


class Gated:
    """A registry whose validating admission holds the requests of `SLOW` until `opened` is set."""

    rests: Mapping[str, Rest]

    def __init__(self) -> None:
        self.seen: list[Attributes] = []
        self.opened = asyncio.Event()
        self._arrived = asyncio.Event()
        self.refuses = False

    async def validate(self, attributes: Attributes) -> None:
        if attributes.user is SLOW:
            self.seen.append(attributes)
            self._arrived.set()
            await self.opened.wait()
            await idle()  # lets requests overlap
            if self.refuses:
                attributes.warnings.append("careful")
                await self.create("shoots", a_shoot(name=f"busy{len(self.seen)}"))
                raise errors.bad_request("no")

    async def held(self, write: Coroutine[Any, Any, Written]) -> asyncio.Task[Written]:
        task = asyncio.ensure_future(write)
        await self._arrived.wait()
        return task

    async def create(self, plural: str, obj: Object, user: UserInfo = USER) -> Written:
        namespace = obj["metadata"].get("namespace", "")
        return await self.rests[plural].create(user, namespace, Decoded(obj), WriteOptions())

    async def label(self, user: UserInfo, label: str, **metadata: str) -> Written:
        patch = merging({"metadata": {"labels": {label: "x"}, **metadata}})
        return await self.rests["quotas"].patch(user, *QUOTA, patch, WriteOptions())

    async def quota(self) -> Object:
        return (await self.rests["quotas"].get(*QUOTA)).object()


@pytest.fixture
async def gated() -> AsyncIterator[Gated]:
    gated = Gated()
    async with a_registry(gated.validate) as (gated.rests, _):
        await gated.create("cloudprofiles", a_profile())
        await gated.create("quotas", a_quota(metrics={"shoots": "2"}))
        await gated.create("crosssecretbindings", a_binding(quotas=["quota"]))
        yield gated


async def test_a_quota_is_charged_while_its_patch_waits_and_the_patch_is_admitted_once(gated) -> None:
    patch = await gated.held(gated.label(SLOW, "a"))

    for name in "ab":
        await gated.create("shoots", a_shoot(name=name))
    charged = await gated.quota()
    gated.opened.set()
    await patch

    quota = await gated.quota()
    assert (len(gated.seen), quota["metadata"]["labels"]) == (1, {"a": "x"})
    assert quota["status"] == charged["status"]
    assert quota["status"]["used"] == {"shoots": "2"}


async def test_a_charge_still_outdates_the_resource_version_that_a_client_gave(gated) -> None:
    version = (await gated.quota())["metadata"]["resourceVersion"]
    patch = await gated.held(gated.label(SLOW, "a", resourceVersion=version))

    await gated.create("shoots", a_shoot())
    gated.opened.set()

    with pytest.raises(StatusError, match="has been modified"):
        await patch


async def test_a_write_that_is_overtaken_is_admitted_again(gated) -> None:
    patch = await gated.held(gated.label(SLOW, "a"))

    await gated.label(USER, "b")
    gated.opened.set()
    await patch

    assert [sorted(attributes.obj["metadata"]["labels"]) for attributes in gated.seen] == [["a"], ["a", "b"]]
    assert (await gated.quota())["metadata"]["labels"] == {"a": "x", "b": "x"}


async def test_a_write_that_is_overtaken_for_too_long_is_a_conflict(gated, monkeypatch) -> None:
    monkeypatch.setattr(guaranteed_update, "RETRY_SECONDS", 0.0)
    patch = await gated.held(gated.label(SLOW, "a"))

    await gated.label(USER, "b")
    gated.opened.set()

    with pytest.raises(StatusError, match="has been modified"):
        await patch


async def test_a_delete_is_admitted_again_for_a_successor_of_its_object(gated) -> None:
    shoots = gated.rests["shoots"]
    where = ("garden-dev", "a", DeleteOptions())
    await gated.create("shoots", a_shoot(name="a"))
    delete = await gated.held(shoots.delete(SLOW, *where))

    await shoots.delete(USER, *where)
    await gated.create("shoots", a_shoot(name="a"))
    gated.opened.set()
    await delete

    assert len({attributes.old["metadata"]["uid"] for attributes in gated.seen}) == 2
    assert (await gated.quota())["status"]["used"] == {"shoots": "0"}


async def test_a_waiting_create_does_not_reserve_its_name(gated) -> None:
    create = await gated.held(gated.create("shoots", a_shoot(name="a"), SLOW))

    await gated.create("shoots", a_shoot(name="a"))
    gated.opened.set()

    with pytest.raises(StatusError, match="already exists"):
        await create


@pytest.mark.slow
async def test_concurrent_patches_all_succeed_and_pass_admission_at_most_twice(gated) -> None:
    gated.opened.set()

    await asyncio.gather(*(gated.label(SLOW, f"l{n}") for n in range(200)))

    assert len((await gated.quota())["metadata"]["labels"]) == 200
    assert len(gated.seen) <= 2 * 200


async def test_a_refusal_for_an_object_that_keeps_changing_is_sent_with_its_warnings(gated) -> None:
    gated.refuses = True
    gated.opened.set()

    with pytest.raises(StatusError) as refusal:
        await gated.label(SLOW, "a")

    assert (refusal.value.message, refusal.value.warnings) == ("no", ("careful",))
